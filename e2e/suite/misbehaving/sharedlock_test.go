package misbehaving

import (
	"testing"
	"time"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

func TestAHangHoldsTheLockOfAllGPUs(t *testing.T) {
	r := shell.Start(t, "lock", cluster.NodeSpec{Name: "a", FakeGPUs: "l4:8", DefaultTimers: true})
	r.Install("{}")
	machine := r.Machine("a")
	t.Cleanup(func() { r.Must(machine.EndStalls("")) })
	deploy(r, "running", 1, wholeGPU)
	awaitRunning(r, "running", 1, "a")
	const running = "kubectl get pods -l app=running -o jsonpath={.items[*].metadata.uid}{..containerID}{..state}"
	before := r.Do(running)
	within := func(limit time.Duration, what string, step func(shell.Rig)) {
		r.Step(what, func(r shell.Rig) {
			began := time.Now()
			step(r)
			if took := time.Since(began); took > limit {
				r.Errorf("it took %s, which is more than %s", took, limit)
			}
		})
	}

	within(time.Minute, "all GPUs are withheld", func(r shell.Rig) {
		r.Must(machine.HoldSharedLock())
		r.Await(`^(NVMLNotAnswering ?){8}$`, taintsOfA)
	})

	// A program that does not end is killed after its grace period, so its pod lasts longer than that.
	const deletePod = "kubectl delete pod -n " + cluster.DriverNamespace + " -l app.kubernetes.io/component="
	within(30*time.Second, "the exporter ends", func(r shell.Rig) { r.Do(deletePod + "exporter") })
	within(time.Minute, "the kubelet plugin ends", func(r shell.Rig) { r.Do(deletePod + "kubelet-plugin") })

	r.Must(machine.EndStalls(""))
	deploy(r, "new", 7, wholeGPU)
	awaitRunning(r, "new", 7, "a")
	remove(r, "new")

	r.Step("a release that fails leaves the node watched", func(r shell.Rig) {
		r.Must(machine.Stall("", "nvmlEventSetFree", fakegpu.Forever))
		r.Await("exit status", "kubectl exec -n "+cluster.DriverNamespace+" daemonset/apportion-kubelet-plugin -c plugin -- apportion device release")
		r.Must(machine.LoseGPU("7"))
		r.Await("lost", taintsOfA)
	})

	if after := r.Do(running); after != before {
		t.Errorf("the running pod changed from %s to %s", before, after)
	}
}
