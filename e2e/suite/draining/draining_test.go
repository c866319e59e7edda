// Package draining tests a node whose old pods outlast the five minutes for which the kubelet
// remembers a device plugin. It starts a cluster of its own, so it runs only when it is asked for.
package draining

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/deviceplugin"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
)

const (
	nodeName  = "node-a"
	namespace = metav1.NamespaceDefault
	gpu       = deviceplugin.GPU
	shared    = deviceplugin.SharedGPU
	// unused is a resource of the device plugin that no pod holds.
	unused = "nvidia.com/gpu.unused"
	// forgotten is how long the kubelet remembers a device plugin (endpointStopGracePeriod).
	forgotten = 5 * time.Minute
)

func TestNewPodsStartOnANodeThatHasBeenDrainingForSixMinutes(t *testing.T) {
	if testing.Short() {
		t.Skip("needs root and ten minutes; make e2e-long runs it")
	}
	r := start(t)
	_, summary, err := workload.Machine(r.node)
	r.must(err)
	g := summary.GPUs
	offers := append(deviceplugin.Whole(gpu, g[0]), deviceplugin.Replicas(2, deviceplugin.Whole(shared, g[1])...)...)
	plugin, err := deviceplugin.Pod(t.Context(), r.node, append(offers, deviceplugin.Whole(unused, g[2])...)...)
	r.must(err)
	r.class("replicas", shared)
	r.run(plugin)
	r.wantCapacity(1, 2, 1)
	old := deviceplugin.UsesResource("old-gpu", gpu)
	old.Spec.RestartPolicy = corev1.RestartPolicyAlways
	r.run(old, deviceplugin.UsesResource("old-replica", shared))

	r.kubectl("delete pod", plugin.Name)
	left := time.Now()
	r.wantGPUNode("Draining")
	draining := time.Now()
	r.wantCapacity(0, 0, 0)
	t.Logf("the capacity is 0 %s after the device plugin left", time.Since(left).Round(time.Second))
	if time.Since(left) >= forgotten {
		t.Error("the capacity depended on the kubelet's one report")
	}

	r.kubectl("delete gpunode", nodeName)
	r.wantGPUNode("Draining")
	before, err := r.node.PluginPod(t.Context(), r.client)
	r.must(err)
	r.kubectl("rollout restart -n", cluster.DriverNamespace, "daemonset/"+before.OwnerReferences[0].Name)
	r.wait("a new plugin has taken over", func(ctx context.Context) (bool, error) {
		_, err := r.client.CoreV1().Pods(cluster.DriverNamespace).Get(ctx, before.Name, metav1.GetOptions{})
		return apierrors.IsNotFound(err), err
	})

	// The kubelet's report of the five minutes would be lost.
	time.Sleep(time.Until(left.Add(forgotten - 10*time.Second)))
	r.must(r.cluster.StopAPIServer(t.Context()))
	time.Sleep(time.Until(left.Add(forgotten + 20*time.Second)))
	r.must(r.cluster.StartAPIServer(t.Context()))
	for time.Since(draining) <= 6*time.Minute {
		if got, err := r.capacity(t.Context()); err == nil && got != [3]int64{} {
			t.Fatalf("%s after the device plugin left, the node has %v", time.Since(left), got)
		}
		time.Sleep(time.Second)
	}
	r.wait("the kubelet forgets the resource that no pod holds", func(ctx context.Context) (bool, error) {
		checkpoint, err := r.node.Exec(ctx, "cat", deviceplugin.Dir+"/kubelet_internal_checkpoint")
		return err == nil && !strings.Contains(string(checkpoint), unused), err
	})

	r.wantGPUNode("Draining")
	deviceplugin.NeverInTwoPods(t, r.client, namespace)
	r.run(deviceplugin.UsesResource("new-gpu", gpu), deviceplugin.UsesResource("new-replica", shared))
	t.Logf("new pods run after %s in Draining", time.Since(draining).Round(time.Second))
	r.wantGPUsInPods(4)
	// Later, so that the command ends before its container does.
	_, err = r.cluster.RunKubectl(t.Context(), nil, "exec", old.Name, "--", "sh", "-c", "(sleep 1; kill 1) >/dev/null 2>&1 &")
	r.must(err)
	r.wait("the old pod's container is started again", func(ctx context.Context) (bool, error) {
		pod, err := r.client.CoreV1().Pods(namespace).Get(ctx, old.Name, metav1.GetOptions{})
		return err == nil && cluster.Restarts(pod) == 1 && workload.Runs(pod), err
	})

	// This is what a lost report leaves where nobody has reminded the kubelet.
	r.kubectl("patch node", nodeName, "--subresource=status --type=merge -p", `{"status":{"capacity":{"`+unused+`":"8"},"allocatable":{"`+unused+`":"8"}}}`)
	r.wantCapacity(0, 0, 0)

	r.must(r.node.RestartKubelet(t.Context()))
	r.run(deviceplugin.UsesResource("after-restart", gpu))
	r.wantGPUsInPods(5)
	if fenced := r.kubectl("get events -o name --field-selector reason=FencedWithClaims"); fenced != "" {
		t.Errorf("the fence has closed without a device plugin: %s", fenced)
	}

	r.run(plugin)
	r.wantCapacity(1, 2, 1)
	// The kubelet plugin has set the label that keeps a device plugin away, which this one ignores.
	r.wantGPUNode("Switching DevicePlugin true")
}

// rig is a cluster of one node with five GPUs and the driver.
type rig struct {
	t       *testing.T
	cluster *cluster.Cluster
	node    *cluster.Node
	client  kubernetes.Interface
}

func start(t *testing.T) *rig {
	t.Helper()
	s := shell.Start(t, "draining", cluster.NodeSpec{Name: nodeName, FakeGPUs: "t4:5"})
	r := &rig{t: t, cluster: s.Cluster, node: s.Cluster.Node(nodeName), client: s.Client}
	t.Cleanup(r.describeFailure)
	r.must(r.cluster.InstallDriver(t.Context(), nil))
	return r
}

func (r *rig) describeFailure() {
	if !r.t.Failed() {
		return
	}
	for _, command := range []string{
		"get pods -A", "get events", "get gpunodes -o yaml",
		"logs -n " + cluster.DriverNamespace + " -l app.kubernetes.io/component=kubelet-plugin -c plugin --tail=60",
	} {
		output, err := r.cluster.RunKubectl(context.WithoutCancel(r.t.Context()), nil, strings.Fields(command)...)
		r.t.Logf("kubectl %s: %v\n%s", command, err, output)
	}
}

func (r *rig) must(err error) {
	r.t.Helper()
	shell.Must(r.t, err)
}

func (r *rig) wait(what string, f func(context.Context) (bool, error)) {
	r.t.Helper()
	r.must(cluster.Eventually(r.t.Context(), what, f))
	r.t.Log(time.Now().Format(time.TimeOnly), what)
}

// kubectl splits its arguments at spaces.
func (r *rig) kubectl(words ...string) string {
	r.t.Helper()
	return shell.Kubectl(r.t, r.cluster, "", strings.Fields(strings.Join(words, " "))...)
}

// class serves a resource with whole GPUs.
func (r *rig) class(name, resource string) {
	r.t.Helper()
	_, err := r.client.ResourceV1().DeviceClasses().Create(r.t.Context(), &resourceapi.DeviceClass{
		Name: name,
		Spec: resourceapi.DeviceClassSpec{ExtendedResourceName: &resource, Selectors: workload.WholeOf(workload.Is("type", "gpu")).Selectors},
	}, metav1.CreateOptions{})
	r.must(err)
}

// run makes pods and waits until they run.
func (r *rig) run(pods ...*corev1.Pod) {
	r.t.Helper()
	for _, pod := range pods {
		_, err := r.client.CoreV1().Pods(namespace).Create(r.t.Context(), pod, metav1.CreateOptions{})
		r.must(err)
	}
	for _, pod := range pods {
		r.wait(pod.Name+" runs", func(ctx context.Context) (bool, error) {
			now, err := r.client.CoreV1().Pods(namespace).Get(ctx, pod.Name, metav1.GetOptions{})
			if err != nil {
				return false, err
			}
			return workload.Runs(now), fmt.Errorf("it is %s: %v", now.Status.Phase, now.Status.ContainerStatuses)
		})
	}
}

// capacity is the node's capacity of gpu, shared and unused, or its allocatable where that is more.
func (r *rig) capacity(ctx context.Context) (amounts [3]int64, err error) {
	node, err := r.client.CoreV1().Nodes().Get(ctx, nodeName, metav1.GetOptions{})
	if err != nil {
		return amounts, err
	}
	for i, name := range []corev1.ResourceName{gpu, shared, unused} {
		amounts[i] = max(node.Status.Capacity.Name(name, "").Value(), node.Status.Allocatable.Name(name, "").Value())
	}
	return amounts, nil
}

func (r *rig) wantCapacity(ofGPU, ofShared, ofUnused int64) {
	r.t.Helper()
	want := [3]int64{ofGPU, ofShared, ofUnused}
	r.wait(fmt.Sprint("the node has ", want), func(ctx context.Context) (bool, error) {
		got, err := r.capacity(ctx)
		return err == nil && got == want, errors.Join(err, fmt.Errorf("it has %v", got))
	})
}

// wantGPUNode waits for the fields migration, fencedBy and fencedWithClaims.
func (r *rig) wantGPUNode(want string) {
	r.t.Helper()
	r.wait("the GPUNode says "+want, func(ctx context.Context) (bool, error) {
		data, err := r.client.Discovery().RESTClient().Get().AbsPath("/apis", fleet.GroupVersion.String(), "gpunodes", nodeName).SetHeader("Accept", "application/json").DoRaw(ctx)
		var object fleet.GPUNode
		if err == nil {
			err = json.Unmarshal(data, &object)
		}
		s := object.Status
		got := strings.TrimSuffix(fmt.Sprint(s.Migration, " ", s.FencedBy, " ", s.FencedWithClaims), "  false")
		return got == want, errors.Join(err, fmt.Errorf("it says %s", got))
	})
}

func (r *rig) wantGPUsInPods(want int) {
	r.t.Helper()
	found, err := deviceplugin.GPUsInPods(r.t.Context(), r.client, namespace)
	if r.must(err); len(found) != want {
		r.t.Errorf("the pods have %v, want %d GPUs", found, want)
	}
}
