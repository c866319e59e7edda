// Package replace tests nodes that join a cluster while its GPUFleet is in the migration mode Replace.
package replace

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/chart"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/deviceplugin"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
)

const (
	namespace = metav1.NamespaceDefault
	offLabel  = `{.metadata.labels.nvidia\.com/gpu\.deploy\.device-plugin}`
	phase     = "{.status.stage} {.status.migration} {.status.fencedBy}"
)

// rig is a cluster in Replace. Its node b has one GPU, and has not joined yet.
type rig struct {
	*testing.T
	cluster *cluster.Cluster
	client  kubernetes.Interface
	b       *cluster.Node
}

func (r *rig) must(err error) {
	r.Helper()
	shell.Must(r.T, err)
}

func (r *rig) kubectl(command string) string {
	r.Helper()
	return shell.Kubectl(r.T, r.cluster, "", strings.Fields(command)...)
}

// want waits until a JSONPath of an object is a text.
func (r *rig) want(object, path, want string) {
	r.Helper()
	r.must(cluster.Eventually(r.Context(), fmt.Sprintf("%s of %s is %q", path, object, want), func(ctx context.Context) (bool, error) {
		got, err := r.cluster.RunKubectl(ctx, nil, "get", object, "-o=jsonpath="+path)
		return err == nil && strings.TrimSpace(string(got)) == want, errors.Join(fmt.Errorf("it is %q", got), err)
	}))
}

func start(t *testing.T) *rig {
	r, ctx := &rig{T: t}, t.Context()
	nodes, err := cluster.ParseNodes("node-a=t4:1,node-b=t4:1")
	r.must(err)
	s := shell.Start(t, "replace", nodes...)
	r.cluster = s.Cluster
	r.client = s.Client
	t.Cleanup(func() {
		if t.Failed() {
			r.describe()
		}
	})
	source, err := filepath.Abs("../../..")
	r.must(err)
	r.must(r.cluster.LoadDriver(ctx))
	r.b = r.cluster.Node("node-b")
	r.removeB()
	r.install(filepath.Join(source, "deployments/helm/apportion"))
	r.want("node/node-a", offLabel, "false")
	return r
}

// install does not wait for the devices of all nodes, as [cluster.Cluster.InstallDriver] would.
func (r *rig) install(dir string) {
	crds, err := chart.CRDs(dir)
	r.must(err)
	repository, tag, _ := strings.Cut(image.DriverName, ":")
	manifests, err := chart.Render(dir, chart.Release{Name: cluster.DriverRelease, Namespace: cluster.DriverNamespace}, map[string]any{
		"image":    map[string]any{"repository": repository, "tag": tag, "pullPolicy": "Never"},
		"fake":     map[string]any{"enabled": true, "gpus": "*=t4:1"},
		"webhook":  map[string]any{"enabled": false},
		"exporter": map[string]any{"enabled": false},
		"operator": map[string]any{
			"enabled": true, "nodeSelector": map[string]any{corev1.LabelHostname: "node-a"},
			"fleet": map[string]any{"migration": map[string]any{"mode": "Replace"}},
		},
	})
	r.must(err)
	r.kubectl("create namespace " + cluster.DriverNamespace)
	r.must(r.cluster.Apply(r.Context(), crds))
	r.kubectl("wait --for=condition=Established crd --all")
	r.must(r.cluster.Apply(r.Context(), manifests))
}

func (r *rig) describe() {
	for _, command := range []string{
		"get gpufleets,gpunodes -o yaml", "get nodes --show-labels", "get pods -A -o wide", "get events -A --sort-by=.lastTimestamp",
		"logs -n " + cluster.DriverNamespace + " --prefix --tail=30 -l app.kubernetes.io/name=apportion",
	} {
		output, err := r.cluster.RunKubectl(context.WithoutCancel(r.Context()), nil, strings.Fields(command)...)
		r.Logf("kubectl %s: %v\n%s", command, err, output)
	}
}

func (r *rig) removeB() {
	r.Helper()
	r.must(r.b.StopKubelet(r.Context()))
	r.kubectl("delete node/node-b")
}

func (r *rig) startOperator() {
	r.Helper()
	r.kubectl("scale -n " + cluster.DriverNamespace + " deployment/apportion-operator --replicas=1")
}

func (r *rig) stopOperator() {
	r.Helper()
	r.kubectl("scale -n " + cluster.DriverNamespace + " deployment/apportion-operator --replicas=0")
	r.kubectl("wait -n " + cluster.DriverNamespace + " --for=delete --timeout=3m pods -l app.kubernetes.io/component=operator")
}

func (r *rig) createOnB(pod *corev1.Pod) {
	r.Helper()
	pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: r.b.Name}
	_, err := r.client.CoreV1().Pods(namespace).Create(r.Context(), pod, metav1.CreateOptions{})
	r.must(err)
}

func (r *rig) runs(pod string) {
	r.Helper()
	r.want("pod/"+pod, "{.status.phase}", "Running")
}

func (r *rig) waits(pod string) {
	r.Helper()
	r.want("pod/"+pod, `{.status.conditions[?(@.type=="PodScheduled")].reason}`, "Unschedulable")
}

func TestANodeThatJoinsWhileTheOperatorIsDownNeverHasAGPUInTwoPods(t *testing.T) {
	if testing.Short() {
		t.Skip("needs root and minutes for a cluster; make e2e-long runs it")
	}
	r, ctx := start(t), t.Context()
	deviceplugin.NeverInTwoPods(t, r.client, namespace)
	_, err := r.client.ResourceV1().ResourceClaimTemplates(namespace).Create(ctx,
		workload.Template("gpu", workload.Asks(workload.Request("gpu", workload.WholeOf("")))), metav1.CreateOptions{})
	r.must(err)

	t.Log("The node is added. Apportion starts there first, and the device plugin later.")
	r.stopOperator()
	r.must(r.b.StartKubelet(ctx))
	r.want("gpunode/node-b", phase, "Ready Fenced MissingLabel")
	r.createOnB(workload.UsesTemplate("claim", "gpu"))
	r.waits("claim")
	_, machine, err := workload.Machine(r.b)
	r.must(err)
	set, err := deviceplugin.DaemonSet(ctx, r.b, deviceplugin.Whole(deviceplugin.GPU, machine.GPUs...)...)
	r.must(err)
	_, err = r.client.AppsV1().DaemonSets(namespace).Create(ctx, set, metav1.CreateOptions{})
	r.must(err)
	r.must(deviceplugin.WaitAllocatable(ctx, r.client, r.b.Name, deviceplugin.GPU, 1))
	r.createOnB(deviceplugin.UsesResource("old", deviceplugin.GPU))
	r.runs("old")
	r.waits("claim")

	t.Log("The operator comes back and moves it.")
	r.startOperator()
	r.want("gpunode/node-b", phase, "Ready Draining")
	r.waits("claim")
	r.kubectl("delete pod/old")
	r.runs("claim")

	t.Log("The Node is re-created without its labels, and its pods survive.")
	r.stopOperator()
	r.createOnB(deviceplugin.UsesResource("next", deviceplugin.GPU))
	r.waits("next")
	r.removeB()
	r.must(r.b.StartKubelet(ctx))
	r.want("node/node-b", offLabel, "false")
	r.want("gpunode/node-b", "{.metadata.ownerReferences[0].uid} "+phase, r.kubectl("get node/node-b -o=jsonpath={.metadata.uid}")+" Ready Migrated")
	r.want("daemonset/"+set.Name, "{.status.currentNumberScheduled}", "0")
	r.runs("claim")
	r.waits("next")
	r.kubectl("delete pod/claim")
	r.runs("next")

	t.Log("The operator takes the node up again, so that it can also give it back.")
	r.startOperator()
	r.kubectl(`wait --timeout=3m node/node-b --for=jsonpath={.metadata.annotations.apportion\.dev/migration}`)
	r.kubectl("label node/node-b apportion.dev/migrate=false")
	r.want("gpunode/node-b", phase, "Ready Returning")
	r.createOnB(deviceplugin.UsesResource("back", deviceplugin.GPU))
	r.waits("back")
	r.kubectl("delete pod/next")
	r.runs("back")
	r.want("gpunode/node-b", phase, "Ready Fenced DevicePlugin")
}
