// Package preflight tests apportion preflight against a real API server, whose nodes and pods are only
// objects. It needs no root.
package preflight

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/chart"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/pkg/fleet/preflight"
)

const (
	repository = "../../.."
	// auditor has the role of the guide, and stranger none.
	auditor, stranger = "auditor", "stranger"
)

// state is a cluster of the unit tests.
type state struct {
	Name, DriverName, Namespace string
	APIs, Want                  []string
	Objects                     []*unstructured.Unstructured
	Values                      map[string]any
}

var must = shell.Must

func states(t *testing.T) []state {
	t.Helper()
	data, err := os.ReadFile(repository + "/pkg/fleet/preflight/testdata/clusters.yaml")
	must(t, err)
	var file struct{ Clusters []state }
	must(t, yaml.Unmarshal(data, &file))
	return file.Clusters
}

func named(t *testing.T, name string) state {
	t.Helper()
	all := states(t)
	i := slices.IndexFunc(all, func(st state) bool { return st.Name == name })
	if i < 0 {
		t.Fatalf("there is no cluster %q", name)
	}
	return all[i]
}

type rig struct {
	central *cluster.Central
	client  kubernetes.Interface
	dynamic dynamic.Interface
	program string
	// kubeconfigs are by user. They lead through a proxy that fails the test for any request but GET.
	kubeconfigs map[string]string
	// nextPages counts the requests that continue a list.
	nextPages atomic.Int64
}

func build(t *testing.T) string {
	t.Helper()
	program, err := cluster.Program(t.Context(), "apportion")
	must(t, err)
	return program
}

func newRig(t *testing.T, program string, apiServerFlags ...string) *rig {
	t.Helper()
	dir, err := os.MkdirTemp("", "pf-") // short, as a cluster's folder must be
	must(t, err)
	r := &rig{program: program, kubeconfigs: map[string]string{}}
	r.central = shell.StartCentral(t, dir, apiServerFlags...)
	r.client, r.dynamic = kubernetes.NewForConfigOrDie(r.central.Config), dynamic.NewForConfigOrDie(r.central.Config)

	guide, err := os.ReadFile(repository + "/docs/guides/preflight.md")
	must(t, err)
	r.kubectl(t, regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(string(guide))[1], "create", "-f", "-")
	r.kubectl(t, "", "create", "clusterrolebinding", auditor, "--clusterrole=apportion-preflight", "--user="+auditor)
	server, err := url.Parse(r.central.Config.Host)
	must(t, err)
	for _, user := range []string{auditor, stranger} {
		proxy, config := httputil.NewSingleHostReverseProxy(server), rest.CopyConfig(r.central.Config)
		config.Impersonate.UserName = user
		proxy.Transport, err = rest.TransportFor(config)
		must(t, err)
		watcher := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			if request.Method != http.MethodGet {
				t.Errorf("preflight sends %s %s", request.Method, request.URL)
			}
			if request.URL.Query().Has("continue") {
				r.nextPages.Add(1)
			}
			proxy.ServeHTTP(w, request)
		}))
		t.Cleanup(watcher.Close)
		r.kubeconfigs[user] = filepath.Join(t.TempDir(), user)
		must(t, os.WriteFile(r.kubeconfigs[user], fmt.Appendf(nil, "clusters: [{name: c, cluster: {server: %q}}]\ncontexts: [{name: c, context: {cluster: c}}]\ncurrent-context: c", watcher.URL), 0o600))
	}
	return r
}

func (r *rig) kubectl(t *testing.T, input string, arguments ...string) string {
	t.Helper()
	return shell.Kubectl(t, r.central, input, arguments...)
}

func (r *rig) awaitAPI(ctx context.Context, api, resource string, served bool) error {
	return cluster.Eventually(ctx, fmt.Sprintf("%s of %s to be served: %t", resource, api, served), func(context.Context) (bool, error) {
		groups, err := r.client.Discovery().ServerGroups()
		if err != nil || !slices.Contains(metav1.ExtractGroupVersions(groups), api) {
			return err == nil && !served, err
		}
		list, err := r.client.Discovery().ServerResourcesForGroupVersion(api)
		return served && err == nil && slices.ContainsFunc(list.APIResources, func(r metav1.APIResource) bool { return r.Name == resource }), nil
	})
}

// define serves a kind without a schema until the test ends.
func (r *rig) define(t *testing.T, api, kind, plural string) {
	t.Helper()
	group, version, _ := strings.Cut(api, "/")
	var crd unstructured.Unstructured
	must(t, yaml.Unmarshal(fmt.Appendf(nil, `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: %[4]s.%[1]s},
  spec: {group: %[1]s, scope: Cluster, names: {kind: %[3]s, plural: %[4]s},
    versions: [{name: %[2]s, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`, group, version, kind, plural), &crd))
	if kind == "Marker" {
		// It runs after the definition has been deleted.
		t.Cleanup(func() { must(t, r.awaitAPI(context.WithoutCancel(t.Context()), api, plural, false)) })
	}
	r.create(t, &crd)
	must(t, r.awaitAPI(t.Context(), api, plural, true))
}

// create creates an object until the test ends. It binds a pod as a scheduler does.
func (r *rig) create(t *testing.T, object *unstructured.Unstructured) {
	t.Helper()
	node, _, err := unstructured.NestedString(object.Object, "spec", "nodeName")
	must(t, err)
	bind := object.GetKind() == "Pod" && node != "" && object.GetName() != "direct"
	if object = object.DeepCopy(); bind {
		unstructured.RemoveNestedField(object.Object, "spec", "nodeName")
	}
	resource, _ := meta.UnsafeGuessKindToResource(object.GroupVersionKind())
	api := r.dynamic.Resource(resource).Namespace(object.GetNamespace())
	_, err = api.Create(t.Context(), object, metav1.CreateOptions{FieldValidation: metav1.FieldValidationStrict})
	must(t, err)
	t.Cleanup(func() {
		must(t, api.Delete(context.WithoutCancel(t.Context()), object.GetName(), *metav1.NewDeleteOptions(0)))
	})
	if object.GetKind() == "PriorityClass" {
		must(t, cluster.AwaitPriorityClass(t.Context(), r.client, object.GetName()))
	}
	if bind {
		binding := &corev1.Binding{Name: object.GetName(), Target: corev1.ObjectReference{Name: node}}
		must(t, r.client.CoreV1().Pods(object.GetNamespace()).Bind(t.Context(), binding, metav1.CreateOptions{}))
	}
}

// enter puts the cluster into a state until the test ends, and returns the flags for it.
func (r *rig) enter(t *testing.T, st state) []string {
	t.Helper()
	for _, api := range st.APIs {
		r.define(t, api, "Marker", "markers")
	}
	for _, object := range st.Objects {
		r.create(t, object)
	}
	return []string{"--driver-name", cmp.Or(st.DriverName, "gpu.apportion.dev"), "-n", cmp.Or(st.Namespace, "apportion-system")}
}

func (r *rig) run(t *testing.T, user string, status int, flags ...string) (stdout, stderr string) {
	t.Helper()
	var out, errOut strings.Builder
	cmd := exec.CommandContext(t.Context(), r.program, append([]string{"preflight", "--kubeconfig", r.kubeconfigs[user]}, flags...)...)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	if got := cmd.ProcessState.ExitCode(); got != status {
		t.Errorf("preflight %v ends with %d, want %d:\n%s%s", flags, got, status, &out, &errOut)
	}
	return out.String(), errOut.String()
}

// want checks the findings other than notes, and the exit status that follows from them.
func (r *rig) want(t *testing.T, flags []string, want ...string) preflight.Report {
	t.Helper()
	status := 0
	if len(want) > 0 {
		status = map[string]int{"Blocker": 3, "MigrationBlocker": 4}[strings.Fields(want[0])[0]]
	}
	output, _ := r.run(t, auditor, status, append(flags, "-o", "json")...)
	var report preflight.Report
	must(t, json.Unmarshal([]byte(output), &report))
	var got []string
	for _, f := range report.Findings {
		if f.Severity != preflight.Note {
			got = append(got, fmt.Sprintf("%s %s: %s", f.Severity, f.Check, strings.Join(f.Objects, ", ")))
		}
	}
	if !slices.Equal(got, want) || len(report.NotChecked) > 0 || slices.ContainsFunc(report.Gates, func(g preflight.Gate) bool { return g.Inferred }) {
		t.Errorf("the findings are %q, want %q; not checked: %v; gates: %v", got, want, report.NotChecked, report.Gates)
	}
	return report
}

func TestPreflight(t *testing.T) {
	program := build(t)
	t.Run("with the defaults of Kubernetes", func(t *testing.T) { testDefaults(t, newRig(t, program)) })
	if testing.Short() {
		return
	}
	t.Run("with the gates of 1.35", func(t *testing.T) {
		r := newRig(t, program, "--emulated-version=1.35")
		r.want(t, r.enter(t, named(t, "two replicas of two GPUs")),
			"MigrationBlocker extended-resource: ", "MigrationBlocker feature-gates: Node a", "Warning feature-gates: ", "Warning feature-gates: ")
	})
	t.Run("without the API", func(t *testing.T) {
		r := newRig(t, program, "--emulated-version=1.34", "--feature-gates=DynamicResourceAllocation=false,DRAAdminAccess=false,DRAPrioritizedList=false,DRAResourceClaimDeviceStatus=false,DRASchedulerFilterTimeout=false", "--runtime-config=resource.k8s.io/v1=false")
		r.want(t, nil, "Blocker kubernetes-version: ", "Warning extended-resource: ", "Warning feature-gates: ", "Warning feature-gates: ", "Warning feature-gates: ")
	})
}

func testDefaults(t *testing.T, r *rig) {
	t.Run("without any CRD", func(t *testing.T) {
		r.want(t, nil)
		if text, _ := r.run(t, stranger, 5); strings.Contains(text, "nodepools") {
			t.Errorf("a kind that is not served is reported:\n%s", text)
		}
	})
	r.define(t, "nvidia.com/v1", "ClusterPolicy", "clusterpolicies")
	r.define(t, "karpenter.sh/v1", "NodePool", "nodepools")
	r.define(t, "kueue.x-k8s.io/v1beta2", "ClusterQueue", "clusterqueues")
	r.define(t, "kueue.x-k8s.io/v1beta2", "ResourceFlavor", "resourceflavors")
	for _, st := range states(t) {
		t.Run(st.Name, func(t *testing.T) {
			report := r.want(t, r.enter(t, st), st.Want...)
			if st.Values != nil && !reflect.DeepEqual(report.Values, st.Values) {
				t.Errorf("the values are %v, want %v", report.Values, st.Values)
			}
		})
	}
	t.Run("without permission", func(t *testing.T) {
		r.enter(t, named(t, "Karpenter"))
		text, _ := r.run(t, stranger, 5)
		t.Log("\n" + text)
		for _, want := range []string{"Could not read nodepools.karpenter.sh", "on (inferred from the version)", "\nPASSED  kubernetes-version\n"} {
			if !strings.Contains(text, want) {
				t.Errorf("it does not say %q", want)
			}
		}
	})
	t.Run("on the second page", func(t *testing.T) {
		volcano := named(t, "Volcano")
		r.enter(t, volcano)
		for i := range 500 {
			_, err := r.client.CoreV1().Pods("default").Create(t.Context(), &corev1.Pod{
				Name: fmt.Sprint("a-", i), Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: "example.com/web"}}},
			}, metav1.CreateOptions{})
			must(t, err)
		}
		if r.want(t, nil, volcano.Want...); r.nextPages.Load() == 0 {
			t.Error("the pods were read at once")
		}
		if values, problems := r.run(t, auditor, 4, "-o", "values"); strings.Contains(values, "volcano") || !strings.Contains(problems, "Pod default/train") {
			t.Errorf("the values are\n%s\nand the problems\n%s", values, problems)
		}
		text, _ := r.run(t, auditor, 0, "--ignore", "volcano")
		t.Log("\n" + text)
		r.run(t, auditor, 2, "--ignore", "vulcano")
	})
	t.Run("admission policies", func(t *testing.T) { testPolicies(t, r) })
	t.Run("the files install", func(t *testing.T) { testFiles(t, r) })
}

// testFiles installs the chart with the printed values and objects.
func testFiles(t *testing.T, r *rig) {
	const chartDir = repository + "/deployments/helm/apportion"
	r.enter(t, named(t, "the plugin's chart with configs"))
	text, _ := r.run(t, auditor, 0)
	t.Log("\n" + text)
	file, _ := r.run(t, auditor, 0, "-o", "values")
	objects, _ := r.run(t, auditor, 0, "-o", "objects")
	var values map[string]any
	must(t, yaml.UnmarshalStrict([]byte(file), &values))
	manifests, err := chart.Render(chartDir, chart.Release{Name: "apportion", Namespace: "default"}, values)
	must(t, err)
	crds, err := chart.CRDs(chartDir)
	must(t, err)
	r.kubectl(t, string(crds), "create", "-f", "-")
	r.kubectl(t, "", "wait", "--for=condition=Established", "crd", "--all")
	r.kubectl(t, string(manifests), "create", "-f", "-")
	if got := r.kubectl(t, "", "get", "gpufleet/default", "-o=jsonpath={.spec.profiles[0].config.sharing.replicas}"); got != "4" {
		t.Errorf("the GPUFleet has %q replicas, want 4", got)
	}
	r.want(t, nil, "MigrationBlocker extended-resource: Node a", "Warning fewer-pods: Node a")
	r.kubectl(t, objects, "apply", "-f", "-")
	report := r.want(t, nil, "Warning fewer-pods: Node a")
	if !slices.Contains(report.Passed, preflight.AdmissionPolicies) || report.Values["claimNamespaces"] != "labeled" {
		t.Errorf("the chart's policies are taken for the site's, or its choice is lost: %+v", report)
	}
}
