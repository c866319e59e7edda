package kustomize_test

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"

	"apportion.dev/apportion/pkg/util/kustomize"
)

// objects has each kind that a plan depends on, with every field that kustomize may write.
func objects() string {
	const selector = "labelSelector: {matchLabels: {app: x}}"
	const rules = "{requiredDuringSchedulingIgnoredDuringExecution: [{" + selector + "}], preferredDuringSchedulingIgnoredDuringExecution: [{podAffinityTerm: {" + selector + "}}]}"
	const pod = `{priorityClassName: high, containers: [{name: c, image: i, resources: {limits: {nvidia.com/gpu: 1}}}],
  volumes: [{name: v, persistentVolumeClaim: {claimName: data}}], resourceClaims: [{name: g, resourceClaimTemplateName: gpu}],
  topologySpreadConstraints: [{` + selector + `}], affinity: {podAffinity: ` + rules + `, podAntiAffinity: ` + rules + `}}`
	const template = "template: {spec: " + pod + "}"
	var text strings.Builder
	for _, o := range [][4]string{
		{"v1", "Pod", "p", pod},
		{"apps/v1", "Deployment", "w", "{" + template + "}"},
		{"apps/v1", "StatefulSet", "w", "{volumeClaimTemplates: [{spec: {storageClassName: fast}}], " + template + "}"},
		{"apps/v1", "ReplicaSet", "w", "{" + template + "}"},
		{"apps/v1", "DaemonSet", "d", "{" + template + "}"},
		{"v1", "ReplicationController", "w", "{" + template + "}"},
		{"batch/v1", "Job", "j", "{" + template + "}"},
		{"batch/v1", "Job", "manual", "{selector: {matchLabels: {app: x}}, " + template + "}"},
		{"batch/v1", "CronJob", "c", "{jobTemplate: {spec: {selector: {matchLabels: {app: x}}, " + template + "}}}"},
		{"example.com/v1", "Training", "t", "{workers: 1, " + template + "}"},
		{"policy/v1", "PodDisruptionBudget", "b", "{selector: {matchLabels: {app: x}}}"},
		{"v1", "PersistentVolumeClaim", "data", "{volumeName: disk, storageClassName: fast}"},
		{"v1", "PersistentVolume", "disk", "{storageClassName: fast}"},
		{"storage.k8s.io/v1", "StorageClass", "fast", "{}"},
		{"scheduling.k8s.io/v1", "PriorityClass", "high", "{}"},
		{"resource.k8s.io/v1", "ResourceClaimTemplate", "gpu", "{}"},
		{"resource.k8s.io/v1", "DeviceClass", "class", "{}"},
		{"v1", "Namespace", "old", "{}"},
	} {
		fmt.Fprintf(&text, "---\napiVersion: %s\nkind: %s\nmetadata: {name: %s}\nspec: %s\n", o[0], o[1], o[2], o[3])
	}
	return text.String()
}

// write makes a base and an overlay, and returns the overlay's directory.
func write(t *testing.T, overlay string) string {
	t.Helper()
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"base/kustomization.yml":       "resources: [objects.yaml]\nconfigMapGenerator: [{name: settings, literals: [gpus=4]}]\n",
		"base/objects.yaml":            objects(),
		"prefixed/Kustomization":       "resources: [../base]\nnamePrefix: a-\nconfigurations: [fields.yaml]\n",
		"prefixed/fields.yaml":         "replicas: [{kind: Training, path: spec/workers}]\nnameReference: [{kind: ResourceClaimTemplate, fieldSpecs: [{kind: Pod, path: spec/resourceClaims/resourceClaimTemplateName}]}]\n",
		"component/kustomization.yaml": "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\nreplicas: [{name: w, count: 5}]\nnameSuffix: -c\n",
		"shared/kustomization.yaml":    "resources: [prefix.yaml]\n",
		"shared/prefix.yaml":           "{apiVersion: builtin, kind: PrefixSuffixTransformer, metadata: {name: x}, prefix: p-, suffix: -s, fieldSpecs: [{path: metadata/name}]}",
		"overlay/kustomization.yaml":   overlay,
		"overlay/patch.yaml":           "{apiVersion: apps/v1, kind: Deployment, metadata: {name: w}, spec: {replicas: 3, template: {spec: {containers: [{name: c, resources: {limits: {nvidia.com/gpu: 2}}}]}}}}",
		"overlay/local.yaml":           "{apiVersion: v1, kind: Pod, metadata: {name: l, annotations: {config.kubernetes.io/local-config: 'true'}}}",
		"overlay/list.json":            `{"apiVersion": "v1", "kind": "List", "items": [{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "q"}}]}`,
		"overlay/values.env":           "A=b\n",
		"overlay/aliases.yaml":         "a: &a " + strings.Repeat("x", 1e5) + "\nb: [" + strings.Repeat("*a, ", 1000) + "]",
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "overlay")
}

func sortedDocuments(text []byte) []string {
	return slices.Sorted(slices.Values(strings.Split(string(bytes.TrimSpace(text)), "\n---\n")))
}

func TestBuildGivesWhatKubectlGives(t *testing.T) {
	const base = "resources: [../base]\n"
	for name, overlay := range map[string]string{
		"files":       "resources: [../base, local.yaml, list.json]\n",
		"replicas":    base + "replicas: [{name: w, count: 8}]\n",
		"names":       base + "namePrefix: a-\nnameSuffix: -z\nnamespace: team\n",
		"labels":      base + "labels: [{pairs: {a: b}}, {pairs: {c: d}, includeTemplates: true}, {pairs: {e: f}, includeSelectors: true}, {pairs: {g: h}, fields: [{kind: Training, path: spec/labels, create: true}]}]\n",
		"old fields":  "bases: [../base]\ncommonLabels: {a: b}\ncommonAnnotations: {c: d}\npatchesStrategicMerge: [patch.yaml]\npatchesJson6902: [{target: {kind: Job, name: j}, patch: '- {op: add, path: /spec/parallelism, value: 4}'}]\n",
		"patches":     base + "patches: [{path: patch.yaml}, {target: {kind: Job}, patch: '- {op: add, path: /spec/parallelism, value: 4}'}, {patch: '{$patch: delete, apiVersion: v1, kind: Pod, metadata: {name: p}}'}]\n",
		"order":       base + "replicas: [{name: w, count: 8}]\npatches: [{path: patch.yaml}]\nnamePrefix: a-\ncomponents: [../component]\n",
		"components":  base + "components: [../component]\n",
		"images":      base + "images: [{name: i, newTag: v2}]\n",
		"generators":  base + "generatorOptions: {labels: {a: b}}\nconfigMapGenerator: [{name: settings, behavior: merge, envs: [values.env]}]\nsecretGenerator: [{name: s, files: [values.env]}]\n",
		"replacement": base + "replacements: [{source: {kind: ConfigMap, fieldPath: data.gpus}, targets: [{select: {kind: Pod}, fieldPaths: ['spec.containers.0.resources.limits.[nvidia.com/gpu]']}]}]\n",
		"own fields":  "resources: [../prefixed]\nnameSuffix: -z\nreplicas: [{name: t, count: 6}]\n",
		"listed steps": base + "transformers:\n- ../shared\n- |\n  {apiVersion: builtin, kind: NamespaceTransformer, metadata: {name: x, namespace: team}, unsetOnly: true}\n" +
			"generators: ['{apiVersion: builtin, kind: ConfigMapGenerator, metadata: {name: more}, literals: [a=b]}']\n",
	} {
		t.Run(name, func(t *testing.T) {
			dir := write(t, overlay)
			got, err := kustomize.Build(t.Context(), dir)
			built, refused := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
			if err != nil || refused != nil {
				t.Fatalf("error %v, kustomize's %v", err, refused)
			}
			want, err := built.AsYaml()
			if diff := cmp.Diff(sortedDocuments(want), sortedDocuments(got)); err != nil || diff != "" {
				t.Error(err, diff)
			}
		})
	}
}

func TestBuildStaysWithLocalFiles(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("%s was requested", r.URL) }))
	defer server.Close()
	const advice = ` cannot be read here: pipe the output of "kubectl kustomize" into "-f -"`
	for overlay, want := range map[string]string{
		"resources: [" + server.URL + "/a.yaml]":                                                        "a URL" + advice,
		"components: ['" + server.URL + "/a/b.git//c?ref=d']":                                           "a URL" + advice,
		"patches: [{path: " + server.URL + "/a.yaml}]":                                                  "a URL" + advice,
		"secretGenerator: [{name: s, files: [a=" + server.URL + "/a]}]":                                 "a URL" + advice,
		"helmCharts: [{name: a, repo: " + server.URL + "}]":                                             "helmCharts" + advice,
		"transformers: ['{apiVersion: a/v1, kind: B, metadata: {name: c}}']":                            "plugin B" + advice,
		"generators: ['{apiVersion: builtin, kind: HelmChartInflationGenerator, metadata: {name: c}}']": "plugin HelmChartInflationGenerator" + advice,
		"resources: [../base/objects.yaml]":                                                             "../base/objects.yaml is not in or below",
		"resources: [.]":                                                                                "resource .: it includes itself",
		"resources: [..]":                                                                               "must have exactly one of kustomization.yaml",
		"resources: [gone.yaml]":                                                                        "there is no file or directory gone.yaml",
		"resources: [../component]":                                                                     "it is a Component, and is listed as a Kustomization",
		"resources: [aliases.yaml]":                                                                     "use fewer aliases",
		"resource: [local.yaml]":                                                                        `unknown field "resource"`,
	} {
		if _, err := kustomize.Build(t.Context(), write(t, overlay)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", overlay, err, want)
		}
	}
}
