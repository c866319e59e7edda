package misbehaving

import (
	"testing"
	"time"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

func TestNewPodsAvoidAGPUWhoseCleanupFails(t *testing.T) {
	r := shell.Start(t, "cleanup", cluster.NodeSpec{Name: "a", FakeGPUs: "h200-sxm5-141gb:2", DefaultTimers: true})
	r.Install("{}")
	r.Patience = 3 * time.Minute
	machine := r.Machine("a")
	t.Cleanup(func() { r.Must(machine.EndStalls("")) })

	deploy(r, "trial", 1, "apportion.dev/partition-memory: 30Gi")
	awaitRunning(r, "trial", 1, "a")
	summary, err := machine.Summary()
	r.Must(err)
	gpu := summary.GPUs[0].UUID
	if partition := r.Do("kubectl get resourceclaims -o jsonpath={..results[*].device}"); partition[len("gpu-"):len("gpu-12345678")] != gpu[len("GPU-"):len("GPU-12345678")] {
		gpu = summary.GPUs[1].UUID
	}

	r.Must(machine.Stall(gpu, "", fakegpu.Forever))
	r.Await("NVMLNotAnswering", taintsOfA)
	remove(r, "trial")
	r.Must(machine.Fail(gpu, "mig-destroy", "in-use"))
	r.Must(machine.EndStalls(""))
	r.Await(`^(CleanupFailed ?)+$`, taintsOfA)

	deploy(r, "serve", 1, "apportion.dev/gpu-memory: 50Gi")
	awaitRunning(r, "serve", 1, "a")
	r.Must(machine.Heal(gpu, ""))
	r.Await(`^$`, taintsOfA)
}

func TestAForcedDeletionDoesNotTrapTheNextPods(t *testing.T) {
	r := shell.Start(t, "forced", cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:1", DefaultTimers: true})
	r.Install("{}")
	r.Patience = 4 * time.Minute
	machine := r.Machine("a")

	deploy(r, "neighbor", 1, partition)
	awaitRunning(r, "neighbor", 1, "a")
	neighbor := r.Do("kubectl get pods -l app=neighbor -o jsonpath={..metadata.uid}/{..restartCount}")
	deploy(r, "serve", 1, partition)
	awaitRunning(r, "serve", 1, "a")

	r.Must(machine.Fail("0", "mig-destroy", "unknown"))
	r.Do("kubectl scale deployment serve --replicas=0")
	r.Await("UnprepareFailed", "kubectl events --types=Warning")
	r.Do("kubectl delete pods -l app=serve --force --grace-period=0")
	r.Await(`^\S+\n$`, "kubectl get resourceclaims -o name")
	r.Do("kubectl scale deployment serve --replicas=1")
	r.Await(`^(CleanupFailed ?)+$`, taintsOfA)
	r.Await(`(?s)CleanupFailed.*Stuck: pod default/serve-.*exit status 3`, "apportion doctor")

	r.Must(machine.Heal("0", "mig-destroy"))
	r.Await(`^$`, taintsOfA)
	awaitRunning(r, "serve", 1, "a")
	r.Await("^"+neighbor+"$", "kubectl get pods -l app=neighbor -o jsonpath={..metadata.uid}/{..restartCount}")

	remove(r, "serve")
	remove(r, "neighbor")
	deploy(r, "whole", 1, "nvidia.com/gpu: 1")
	awaitRunning(r, "whole", 1, "a")
}
