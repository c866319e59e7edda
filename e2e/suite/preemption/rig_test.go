// Package preemption tests the operator's preemption on a cluster of its own: one node with four GPUs,
// and the chart as Helm installs it, with its roles and admission policies.
package preemption

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
)

const (
	nodeName = "node-a"
	nodeGPUs = 4
	chartDir = "../../../deployments/helm/apportion"

	// What the manual says that a reserved node has.
	taintKey   = "apportion.dev/preempting"
	annotation = "apportion.dev/preemption"
	holdKey    = "apportion.dev/hold-gpus"
)

// The chart's values for each way of running.
const (
	off       = "operator.enabled=false,preemption.enabled=false,preemption.dryRun=false"
	dryRun    = "operator.enabled=false,preemption.enabled=true,preemption.dryRun=true"
	on        = "operator.enabled=false,preemption.enabled=true,preemption.dryRun=false"
	withFleet = "operator.enabled=true,preemption.enabled=true,preemption.dryRun=false"
)

// Priority classes, the lowest first.
const (
	lowest  = "lowest"
	low     = "low"
	medium  = "medium"
	urgent  = "urgent"
	patient = "patient"
)

const classes = `
{apiVersion: v1, kind: List, items: [
  {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: lowest}, value: -20},
  {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: low}, value: -10},
  {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: medium}, value: 500},
  {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: urgent}, value: 1000},
  {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: patient}, value: 1000, preemptionPolicy: Never},
  {apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: mig-3g.40gb}, spec: {extendedResourceName: nvidia.com/mig-3g.40gb,
    selectors: [{cel: {expression: 'device.driver == "gpu.apportion.dev" && device.attributes["gpu.apportion.dev"].?profile.orValue("") == "3g.40gb"'}}]}}]}
`

func TestPreemption(t *testing.T) {
	r := start(t)
	t.Run("without it the pod waits", r.testTurningItOn)
	if testing.Short() {
		return
	}
	t.Run("room", r.testRoom)
	t.Run("two urgent pods", r.testTwoUrgentPods)
	t.Run("the urgent pod is deleted", r.testTheUrgentPodIsDeleted)
	t.Run("never evicted", r.testNeverEvicted)
	t.Run("bystanders", r.testBystanders)
	t.Run("killed", r.testKilled)
	t.Run("Helm", r.testHelm)
}

type rig struct {
	cluster *cluster.Cluster
	client  kubernetes.Interface
	// helmProgram is Helm, and programs the directory of those in the driver's image.
	helmProgram, programs string
	// values are those that the release has now.
	values string
	// uuids are the node's GPUs.
	uuids  []string
	scenes int
}

var must = shell.Must

func start(t *testing.T) *rig {
	t.Helper()
	ctx, r := t.Context(), &rig{values: off}
	options := cluster.OptionsForTests("preempt", os.Stderr)
	options.Nodes = []cluster.NodeSpec{{Name: nodeName, FakeGPUs: fmt.Sprint("h100-sxm5-80gb:", nodeGPUs)}}
	must(t, cluster.Down(ctx, options.Dir, os.Stderr)) // A run that was killed has left its pods.
	t.Cleanup(func() { must(t, cluster.Down(context.WithoutCancel(ctx), options.Dir, os.Stderr)) })
	var err error
	r.cluster, err = cluster.Up(ctx, options)
	must(t, err)
	r.client, err = r.cluster.Client()
	must(t, err)
	r.helmProgram, err = r.cluster.HelmProgram(ctx)
	must(t, err)
	cli, err := cluster.Program(ctx, "apportion")
	must(t, err)
	r.programs = filepath.Dir(cli)
	must(t, r.cluster.LoadDriver(ctx))
	must(t, r.cluster.Apply(ctx, []byte(classes)))
	// With other tolerations than the default, nothing of the chart tolerates a reservation by chance.
	r.helm(t, "install", "--create-namespace", "--set=exporter.enabled=false,webhook.enabled=false,mps.enabled=false",
		"--set-json=tolerations=[]")
	r.awaitRollout(t)
	_, machine, err := workload.Machine(r.cluster.Node(nodeName))
	must(t, err)
	for _, gpu := range machine.GPUs {
		r.uuids = append(r.uuids, gpu.UUID)
	}
	return r
}

func (r *rig) helm(t *testing.T, verb string, flags ...string) {
	t.Helper()
	must(t, r.cluster.Helm(t.Context(), r.helmProgram, verb, flags...))
}

func (r *rig) kubectl(t *testing.T, command string) string {
	t.Helper()
	return shell.Kubectl(t, r.cluster, "", strings.Fields("--namespace="+cluster.DriverNamespace+" "+command)...)
}

func (r *rig) awaitRollout(t *testing.T) {
	t.Helper()
	r.kubectl(t, "rollout status daemonset,deployment --timeout=3m")
}

// configure upgrades the release, unless it has these values.
func (r *rig) configure(t *testing.T, values string) {
	t.Helper()
	if r.values != values {
		r.helm(t, "upgrade", chartDir, "--reuse-values", "--force-conflicts", "--set="+values)
		r.values = values
		r.awaitRollout(t)
	}
}

// apportion runs the command, and returns what it prints whatever its exit status.
func (r *rig) apportion(t *testing.T, arguments ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), filepath.Join(r.programs, "apportion"), append(arguments, "--kubeconfig", r.cluster.Kubeconfig())...)
	var stderr strings.Builder
	cmd.Env, cmd.Stderr = append(os.Environ(), "NO_PROXY=*", "no_proxy=*"), &stderr
	output, err := cmd.Output()
	if len(output) == 0 {
		t.Fatalf("apportion %v: %v: %s", arguments, err, &stderr)
	}
	return string(output)
}

func (r *rig) node(t *testing.T) *corev1.Node {
	t.Helper()
	node, err := r.client.CoreV1().Nodes().Get(t.Context(), nodeName, metav1.GetOptions{})
	must(t, err)
	return node
}

// leftovers describes what preemption has on the node; empty if it has nothing.
func (r *rig) leftovers(t *testing.T) string {
	t.Helper()
	node := r.node(t)
	text := node.Annotations[annotation]
	if gpus, held := node.Annotations[holdKey]; held {
		text += " " + holdKey + "=" + gpus
	}
	for _, taint := range node.Spec.Taints {
		if taint.Key == taintKey {
			text += " " + taint.ToString()
		}
	}
	return text
}

func (r *rig) wantNoLeftovers(t *testing.T) {
	t.Helper()
	if left := r.leftovers(t); left != "" {
		t.Errorf("the node has %s", left)
	}
}

func (r *rig) awaitRelease(t *testing.T) {
	t.Helper()
	must(t, cluster.Eventually(t.Context(), "the node is released", func(context.Context) (bool, error) {
		left := r.leftovers(t)
		// Failures may stay.
		return !strings.Contains(left, `"pods"`) && !strings.Contains(left, holdKey) && !strings.Contains(left, taintKey), fmt.Errorf("it has %s", left)
	}))
}

// forgetFailures keeps a scene's from the next.
func (r *rig) forgetFailures(t *testing.T) {
	t.Helper()
	r.awaitRelease(t)
	r.kubectl(t, "annotate node "+nodeName+" "+annotation+"-")
}

func (r *rig) logTrouble(t *testing.T, namespace string) {
	t.Helper()
	for _, command := range []string{
		"get pods,resourceclaims --all-namespaces", "get events --sort-by=.metadata.resourceVersion --namespace=" + namespace,
		"get nodes --output=jsonpath={..taints}{..annotations}",
		"logs --namespace=" + cluster.DriverNamespace + " --selector=app.kubernetes.io/instance --tail=30 --prefix",
	} {
		output, err := r.cluster.RunKubectl(context.WithoutCancel(t.Context()), nil, strings.Fields(command)...)
		t.Logf("kubectl %s: %v\n%s", command, err, output)
	}
}
