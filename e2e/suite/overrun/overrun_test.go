// Package overrun tests the watchdog of shares, on a cluster of its own with one node, a driver
// without memory limits, and the operator.
package overrun

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
)

const (
	namespace = metav1.NamespaceDefault
	nodeName  = "node-a"
	// reportedWithin is how long after its start a container above its share must be reported.
	reportedWithin = 15 * time.Second
)

// administration is a class that evicts, for GPUs and partitions, and a budget that protects a pod.
const administration = `
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: strict}
spec:
  selectors: [{cel: {expression: device.driver == "gpu.apportion.dev"}}]
  config:
    - opaque:
        driver: gpu.apportion.dev
        parameters: {apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, memory: {overrun: Evict}}
    - opaque:
        driver: gpu.apportion.dev
        parameters: {apiVersion: resource.apportion.dev/v1alpha1, kind: MIGConfig, memory: {overrun: Evict}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: protected, namespace: default}
spec: {minAvailable: 1, selector: {matchLabels: {name: protected}}}
`

func TestAContainerAboveItsShareIsReportedAndEvicted(t *testing.T) {
	if testing.Short() {
		t.Skip("needs root and minutes for a cluster; make e2e-long runs it")
	}
	r := start(t)
	_, machine, err := workload.Machine(r.cluster.Node(nodeName))
	r.must(err)
	onGPU := workload.Is("uuid", machine.GPUs[0].UUID)
	shareOf := func(class string) resourceapi.ExactDeviceRequest {
		return workload.Wanted(class, workload.All(workload.Is("type", "gpu"), onGPU), "memory", "4Gi")
	}

	// This one uses exactly its share, beside all the others.
	r.claim("modest", shareOf("strict"))
	r.pod("modest", "modest", "4Gi")
	r.running("modest")
	if c := r.condition("modest", "NoneSeen"); !strings.Contains(c.Message, "evict") {
		t.Errorf("the status does not say that an overrun is evicted: %s", c.Message)
	}

	t.Log("The chart's class only reports an overrun that harms nobody.")
	r.claim("reported", shareOf(workload.GPUClass))
	r.pod("reported", "reported", "5Gi")
	started := r.running("reported")
	c := r.condition("reported", "AboveShare")
	took := time.Since(started)
	t.Logf("reported at most %s after the container's start: %s", took.Round(100*time.Millisecond), c.Message)
	if want := "container work of pod reported uses 5120Mi, but the share has 4096Mi"; cluster.Timed() && took > reportedWithin || c.Message != want {
		t.Errorf("want within %s: %s", reportedWithin, want)
	}
	r.event("ResourceClaim", "reported", "MemoryOverrun")
	r.event("Pod", "reported", "MemoryOverrun")
	r.wantMetric(`namespace="default",pod="reported"} 1.073741824e+09`)

	t.Log("The strict class evicts.")
	r.claim("evicted", shareOf("strict"))
	r.pod("evicted", "evicted", "5Gi")
	started = r.running("evicted")
	r.event("Pod", "evicted", "OverrunEvicted")
	t.Logf("evicted at most %s after the container's start", time.Since(started).Round(100*time.Millisecond))
	r.gone("evicted")

	t.Log("So it does in a partition, and of two pods that overrun together the larger, but not against a budget.")
	inPartition := workload.All(workload.Is("type", "mig"), workload.Is("profile", "3g.40gb"))
	r.claim("partition", workload.Wanted("strict", inPartition, "memory", "4Gi"))
	r.pod("partition", "partition", "5Gi")
	r.claim("pair", shareOf("strict"))
	r.pod("smaller", "pair", "2Gi")
	r.pod("larger", "pair", "3Gi")
	r.claim("protected", shareOf("strict"))
	r.pod("protected", "protected", "5Gi")
	for _, name := range []string{"partition", "larger"} {
		r.event("Pod", name, "OverrunEvicted")
		r.gone(name)
	}
	r.event("Pod", "protected", "OverrunNotEvicted")

	t.Log("The report ends with the overrun, and the eviction follows when the budget has gone.")
	r.condition("pair", "AboveShare")
	r.must(r.client.PolicyV1().PodDisruptionBudgets(namespace).Delete(t.Context(), "protected", metav1.DeleteOptions{}))
	r.condition("pair", "NoneSeen")
	r.gone("protected")

	for _, name := range []string{"modest", "reported", "smaller"} {
		pod, err := r.client.CoreV1().Pods(namespace).Get(t.Context(), name, metav1.GetOptions{})
		if err != nil || !workload.Runs(pod) {
			t.Errorf("pod %s does not run any more: %v", name, err)
		}
	}
	r.condition("modest", "NoneSeen")
	for name, want := range map[string]int{"modest": 0, "reported": 1} {
		for _, kind := range []string{"Pod", "ResourceClaim"} {
			got, err := r.countEvents(t.Context(), kind, name, "MemoryOverrun")
			if err != nil || got != want {
				t.Errorf("%s %s had the Event MemoryOverrun %d times (%v), want %d", kind, name, got, err, want)
			}
		}
	}
}

type rig struct {
	t       *testing.T
	cluster *cluster.Cluster
	client  kubernetes.Interface
}

func start(t *testing.T) *rig {
	t.Helper()
	s := shell.Start(t, "overrun", cluster.NodeSpec{Name: nodeName, FakeGPUs: "h100-sxm5-80gb:2"})
	r := &rig{t: t, cluster: s.Cluster, client: s.Client}
	t.Cleanup(func() {
		if t.Failed() {
			r.logTrouble()
		}
	})

	r.must(r.cluster.InstallDriver(t.Context(), map[string]any{
		"fake": map[string]any{"driverVersion": "580.95.05"}, "operator": map[string]any{"enabled": true},
		"exporter": map[string]any{"enabled": false}, "webhook": map[string]any{"enabled": false},
	}))
	r.must(r.cluster.Apply(t.Context(), []byte(administration)))
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	shell.Must(r.t, err)
}

func (r *rig) logTrouble() {
	for _, command := range []string{
		"get pods --all-namespaces", "get events", "get gpunodes,resourceclaims --output=yaml",
		"logs --namespace=" + cluster.DriverNamespace + " --selector=app.kubernetes.io/instance --tail=40 --prefix",
	} {
		output, err := r.cluster.RunKubectl(context.Background(), nil, strings.Fields(command)...)
		r.t.Logf("kubectl %s: %v\n%s", command, err, output)
	}
}

func (r *rig) eventually(what string, f func(context.Context) (bool, error)) {
	r.t.Helper()
	r.must(cluster.Eventually(r.t.Context(), what, f))
}

func (r *rig) claim(name string, request resourceapi.ExactDeviceRequest) {
	r.t.Helper()
	_, err := r.client.ResourceV1().ResourceClaims(namespace).Create(r.t.Context(), &resourceapi.ResourceClaim{
		Name: name, Spec: workload.Asks(workload.Request("gpu", request)),
	}, metav1.CreateOptions{})
	r.must(err)
}

// pod creates a pod that allocates memory of its claim's device at once, and keeps it. It declines the
// memory library, which would refuse an overrun.
func (r *rig) pod(name, claim, memory string) {
	r.t.Helper()
	pod := workload.UsesClaim(name, claim)
	pod.Labels = map[string]string{"name": name}
	pod.Annotations = map[string]string{"apportion.dev/memory-library": "false"}
	pod.Spec.Volumes = []corev1.Volume{{Name: "machine", HostPath: &corev1.HostPathVolumeSource{Path: cluster.MachineDir}}}
	c := &pod.Spec.Containers[0]
	c.Image, c.ImagePullPolicy = image.DriverName, corev1.PullNever
	c.Command = []string{"/usr/bin/apportion", "fake", "allocate", "--machine", cluster.MachineDir, "--gpu", "visible", "--hold", memory}
	c.VolumeMounts = []corev1.VolumeMount{{Name: "machine", MountPath: cluster.MachineDir}}
	_, err := r.client.CoreV1().Pods(namespace).Create(r.t.Context(), pod, metav1.CreateOptions{})
	r.must(err)
}

// running waits for a pod's container, and returns its start, rounded down to a second.
func (r *rig) running(name string) (started time.Time) {
	r.t.Helper()
	r.eventually("pod "+name+" runs", func(ctx context.Context) (bool, error) {
		pod, err := r.client.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil || !workload.Runs(pod) {
			return false, err
		}
		started = pod.Status.ContainerStatuses[0].State.Running.StartedAt.Time
		return true, nil
	})
	return started
}

func (r *rig) gone(name string) {
	r.t.Helper()
	r.eventually("pod "+name+" is gone", func(ctx context.Context) (bool, error) {
		_, err := r.client.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
		return apierrors.IsNotFound(err), err
	})
}

// condition waits until a claim's condition MemoryOverrun has a reason.
func (r *rig) condition(name, reason string) (c *metav1.Condition) {
	r.t.Helper()
	r.eventually("claim "+name+" has the reason "+reason, func(ctx context.Context) (bool, error) {
		claim, err := r.client.ResourceV1().ResourceClaims(namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil || len(claim.Status.Devices) == 0 {
			return false, err
		}
		c = meta.FindStatusCondition(claim.Status.Devices[0].Conditions, "MemoryOverrun")
		return c != nil && c.Reason == reason, fmt.Errorf("the condition is %+v", c)
	})
	return c
}

func (r *rig) countEvents(ctx context.Context, kind, name, reason string) (count int, _ error) {
	events, err := r.client.CoreV1().Events(namespace).List(ctx, metav1.ListOptions{
		FieldSelector: "involvedObject.kind=" + kind + ",involvedObject.name=" + name + ",reason=" + reason,
	})
	if err != nil {
		return 0, err
	}
	for _, e := range events.Items {
		count += max(int(e.Count), 1)
	}
	return count, nil
}

func (r *rig) event(kind, name, reason string) {
	r.t.Helper()
	r.eventually(kind+" "+name+" has the Event "+reason, func(ctx context.Context) (bool, error) {
		count, err := r.countEvents(ctx, kind, name, reason)
		return count > 0, err
	})
}

// wantMetric checks that the plugin has one series of overruns, which ends so.
func (r *rig) wantMetric(end string) {
	r.t.Helper()
	plugin, err := r.cluster.Node(nodeName).PluginPod(r.t.Context(), r.client)
	r.must(err)
	var series []string
	r.must(cluster.Eventually(r.t.Context(), "the plugin has the token", func(ctx context.Context) (bool, error) {
		text, err := r.cluster.Scrape(ctx, plugin.Name, "8080")
		series = slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return !strings.HasPrefix(line, "apportion_memory_overrun_bytes") })
		return len(series) == 0 || strings.Contains(series[0], "pod="), err
	}))
	if len(series) != 1 || !strings.HasSuffix(series[0], end) {
		r.t.Errorf("the series are %q, want one that ends in %s", series, end)
	}
}
