// Package misbehaving tests nodes whose NVIDIA driver hangs, is slow or refuses partitions, with the
// default values and the default timers. Its tests mostly wait, so they run side by side.
package misbehaving

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

const (
	wholeGPU  = "nvidia.com/gpu: 1"
	share     = "apportion.dev/gpu-memory: 2500Mi"
	partition = "apportion.dev/partition-memory: 10Gi"
)

// deploy creates a Deployment whose pods prefer node a.
func deploy(r shell.Rig, name string, replicas int, limit string) {
	r.Apply(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s, namespace: default}, spec: {replicas: %d, selector: {matchLabels: {app: %[1]s}},
		template: {metadata: {labels: {app: %[1]s}}, spec: {terminationGracePeriodSeconds: 1,
		affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [a]}]}}]}},
		containers: [{name: main, image: %[3]q, command: [sleep, 1d], resources: {limits: {%s}}}]}}}}`, name, replicas, cluster.BusyboxImage, limit)
}

// awaitRunning waits until a Deployment has exactly that many pods, and all run on a node.
func awaitRunning(r shell.Rig, name string, replicas int, node string) {
	r.Helper()
	r.Await(fmt.Sprintf(`^(%s +Running\n){%d}$`, node, replicas), "kubectl get pods -l app="+name+" --no-headers -o custom-columns=N:.spec.nodeName,P:.status.phase")
}

func remove(r shell.Rig, name string) {
	r.Do("kubectl delete deployment " + name + " --cascade=foreground --timeout=3m")
}

// taintsOfA prints the values of node a's taints.
const taintsOfA = "kubectl get resourceslices --field-selector=spec.nodeName=a -o jsonpath={..taints[*].value}"

// restarts prints how often each of Apportion's containers was restarted.
const restarts = "kubectl get pods -n " + cluster.DriverNamespace + " -o jsonpath={..containerStatuses[*].restartCount}"

func TestNVMLHangsOrIsSlow(t *testing.T) {
	r := shell.Start(t, "hang", cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:8", DefaultTimers: true}, cluster.NodeSpec{Name: "b", FakeGPUs: "h100-sxm5-80gb:2", DefaultTimers: true})
	r.Install("{}")
	machine := r.Machine("a")
	t.Cleanup(func() { r.Must(machine.EndStalls("")) })
	deploy(r, "running", 1, wholeGPU)
	awaitRunning(r, "running", 1, "a")
	const running = "kubectl get pods -l app=running -o jsonpath={.items[*].metadata.uid}{..containerID}{..state}"
	before := r.Do(running)
	restartsBefore := r.Do(restarts)

	r.Step("all of NVML hangs right after an Xid", func(r shell.Rig) {
		deploy(r, "ending", 1, wholeGPU)
		awaitRunning(r, "ending", 1, "a")

		// The Xid is heard, and the reading that follows it hangs.
		began := time.Now()
		r.Must(machine.Stall("", "nvmlDeviceGetCount", fakegpu.Forever))
		r.Must(machine.RaiseXID("7", 31))
		r.Await("GPU reported an error", "kubectl logs -n "+cluster.DriverNamespace+" -l app.kubernetes.io/component=kubelet-plugin -c plugin --tail=50")
		r.Must(machine.Stall("", "", fakegpu.Forever))
		r.Await("NVMLNotAnswering", taintsOfA)
		r.Logf("the node was tainted after %s", time.Since(began).Round(time.Second))

		deploy(r, "new", 3, share)
		awaitRunning(r, "new", 3, "b")
		r.Await("(?s)NVMLNotAnswering.*nvidia-smi.*exit status 3", "apportion doctor a")
		remove(r, "ending")
		remove(r, "new")

		ended := time.Now()
		r.Must(machine.EndStalls(""))
		r.Await("^$", taintsOfA)
		r.Logf("the node took pods again after %s", time.Since(ended).Round(time.Second))
		if cluster.Timed() && time.Since(ended) > 30*time.Second {
			r.Error("that is more than 30 seconds")
		}
	})

	r.Step("every call takes 200 ms", func(r shell.Rig) {
		r.Must(machine.Stall("", "", 200*time.Millisecond))
		deploy(r, "slow", 1, wholeGPU)

		// Nothing must happen, for longer than a hang or a failing liveness probe would need.
		for end := time.Now().Add(4 * time.Minute); time.Now().Before(end); time.Sleep(5 * time.Second) {
			if taints := r.Do(taintsOfA); taints != "" {
				r.Fatalf("devices are withheld: %s", taints)
			}
			r.Do("apportion doctor a")
		}
		awaitRunning(r, "slow", 1, "a")
	})

	if after := r.Do(running); after != before {
		t.Errorf("the running pod changed from %s to %s", before, after)
	}
	if after := r.Do(restarts); after != restartsBefore {
		t.Errorf("the containers' restarts went from %s to %s", restartsBefore, after)
	}
}

func TestEightGPUsRefusePartitions(t *testing.T) {
	r := shell.Start(t, "refuse", cluster.NodeSpec{Name: "a", FakeGPUs: "gb200:8", DefaultTimers: true}, cluster.NodeSpec{Name: "b", FakeGPUs: "h100-sxm5-80gb:1", DefaultTimers: true})
	r.Install("operator: {enabled: true}")
	r.Patience = 10 * time.Minute
	deploy(r, "earlier", 1, partition)
	awaitRunning(r, "earlier", 1, "a")
	remove(r, "earlier")
	for gpu := range 8 {
		r.Must(r.Machine("a").Fail(fmt.Sprint(gpu), "mig-create", "not-supported"))
	}

	began := time.Now()
	deploy(r, "small", 1, partition)
	r.Await("PartitionsRefused", taintsOfA)
	r.Await("(?s)PartitionsRefused.*CDMM.*exit status 3", "apportion doctor a")
	r.Await("delete the pod", "kubectl get events --field-selector=reason=FailedPrepareDynamicResources")
	r.Await("StuckPodEvicted", "kubectl get events")

	awaitRunning(r, "small", 1, "b")
	r.Logf("the Deployment runs on the other node after %s", time.Since(began).Round(time.Second))
	if evicted := r.Do("kubectl get events --field-selector=reason=StuckPodEvicted -o name"); strings.Count(evicted, "\n") != 2 {
		t.Errorf("want one eviction for each of the first two GPUs, got:\n%s", evicted)
	}

	deploy(r, "whole", 1, wholeGPU)
	deploy(r, "share", 1, share)
	awaitRunning(r, "whole", 1, "a")
	awaitRunning(r, "share", 1, "a")
}
