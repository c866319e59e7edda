package convert

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	slicedThrice   = `"{version: v1, sharing: {timeSlicing: {resources: [{name: nvidia.com/gpu, replicas: 3}]}}}"`
	valuesOfPlugin = `{config: {map: {default: ` + slicedThrice + `}}}`
	valuesOfGPUOp  = `{driver: {enabled: false}, devicePlugin: {config: {name: c, default: a, data: {a: ` + slicedThrice + `}}}}`
)

func helmRelease(chart, more string) string {
	return "{kind: HelmRelease, metadata: {name: r}, spec: {chart: {spec: {chart: " + chart + "}}, " + more + "}}"
}

func application(spec string) string {
	return "{kind: Application, metadata: {name: r}, spec: {" + spec + "}}"
}

func TestEmbeddedValuesConvertLikeAFile(t *testing.T) {
	for name, test := range map[string]struct{ object, values string }{
		"Flux":                    {helmRelease("nvidia-device-plugin", "values: "+valuesOfPlugin), valuesOfPlugin},
		"Flux with a reference":   {"{kind: HelmRelease, spec: {chartRef: {name: nvidia-gpu-operator}, values: " + valuesOfGPUOp + "}}", valuesOfGPUOp},
		"a reference named nvdp":  {"{kind: HelmRelease, spec: {chartRef: {name: nvdp}, values: " + valuesOfPlugin + "}}", valuesOfPlugin},
		"a dependency named nvdp": {"nvdp: " + valuesOfPlugin, valuesOfPlugin},
		"k3s":                     {fmt.Sprintf("{kind: HelmChart, spec: {chart: gpu-operator, valuesContent: %q}}", valuesOfGPUOp), valuesOfGPUOp},
		"k3s with an archive": {
			fmt.Sprintf("{kind: HelmChart, spec: {chart: 'https://example.com/nvidia-device-plugin-0.20.0.tgz', valuesContent: %q}}", valuesOfPlugin), valuesOfPlugin,
		},
		"a wrapping chart":  {helmRelease("./charts/gpu-operator", "values: {gpu-operator: "+valuesOfGPUOp+"}"), valuesOfGPUOp},
		"Argo CD with text": {application(fmt.Sprintf("source: {chart: gpu-operator, helm: {values: %q}}", valuesOfGPUOp)), valuesOfGPUOp},
		"an object replaces text": {
			application("source: {chart: nvidia-device-plugin, helm: {values: 'migStrategy: single', valuesObject: " + valuesOfPlugin + "}}"), valuesOfPlugin,
		},
		"several sources": {
			application("sources: [{chart: cilium, helm: {valuesObject: {operator: {replicas: 1}}}}, {chart: nvidia-device-plugin, helm: {valuesObject: " + valuesOfPlugin + "}}]"), valuesOfPlugin,
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := resultOf(t, test.object)
			if diff := cmp.Diff(resultOf(t, test.values), got); diff != "" {
				t.Error(diff)
			}
			if text, err := got.ValuesYAML(); err != nil || !strings.Contains(text, "replicas: 3") {
				t.Errorf("error %v, values:\n%s", err, text)
			}
		})
	}
}

func TestValuesThatAreNotReadAreNamed(t *testing.T) {
	const quota = "{kind: ResourceQuota, metadata: {name: q}}"
	for object, want := range map[string]string{
		helmRelease("nvidia-device-plugin", "valuesFrom: [{kind: ConfigMap, name: v}], values: "+valuesOfPlugin): "spec.valuesFrom",
		application("source: {chart: gpu-operator, helm: {valueFiles: [a.yaml], parameters: [{name: a}]}}"):      "helm.valueFiles, helm.parameters",
		application("source: {path: apps/gpu-operator}"):                                                         "from path",
		helmRelease("cilium", "values: {operator: {replicas: 1}}"):                                               "skipped; if it installs",
		helmRelease("amd-gpu-operator", "values: {driver: {enabled: true}}"):                                     "skipped; if it installs",
		"{kind: HelmChart, spec: {chart: gpu-operator, set: {mig.strategy: mixed}}}":                             "from spec.set",
		"{kind: HelmChart, spec: {chart: gpu-operator, sourceRef: {name: nvidia}}}":                              "skipped; if it installs",
		"{kind: HelmRelease, metadata: {name: gpu-operator}, spec: {chartRef: {name: amd}}}":                     "skipped; if it installs",
		"{kind: ApplicationSet, metadata: {name: r}}":                                                            "skipped; if it installs",
	} {
		notes := resultOf(t, object, quota).Notes
		if !slices.ContainsFunc(notes, func(note string) bool { return strings.Contains(note, want) }) {
			t.Errorf("%s: no note with %q in %q", object, want, notes)
		}
	}
}

func TestReleaseWithAllValuesElsewhereIsNotTakenForTheDefaults(t *testing.T) {
	_, err := convert(helmRelease("gpu-operator", "valuesFrom: [{kind: Secret, name: v}]"))
	if err == nil || !strings.Contains(err.Error(), "spec.valuesFrom") {
		t.Errorf("error %v, want one that names spec.valuesFrom", err)
	}
}

func TestReleaseIsRecognizedWhateverItsSourceIsNamed(t *testing.T) {
	for object, note := range map[string]string{
		"{kind: HelmRelease, metadata: {name: nvidia-device-plugin}, spec: {chartRef: {name: charts}, values: " + valuesOfPlugin + "}}":   "because of its name",
		application("source: {repoURL: 'oci://example.com/nvidia-device-plugin', path: ., helm: {valuesObject: " + valuesOfPlugin + "}}"): "from path",
	} {
		wantInValues(t, []string{object}, "replicas: 3", note)
	}
}

func TestErrorNamesTheReleaseBehindItsSource(t *testing.T) {
	_, err := convert("kind: OCIRepository", "{kind: HelmRelease, metadata: {name: cards}, spec: {chartRef: {name: charts}}}")
	if err == nil || !strings.Contains(err.Error(), "HelmRelease cards: skipped") {
		t.Errorf("error %v, want one that names the HelmRelease", err)
	}
}
