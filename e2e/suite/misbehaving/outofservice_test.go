package misbehaving

import (
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

func TestAGPUIsTakenOutOfService(t *testing.T) {
	r := shell.Start(t, "repair", cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:2"})
	r.Install("preemption: {enabled: true}")
	deploy(r, "stays", 1, partition)
	awaitRunning(r, "stays", 1, "a")
	const restarts = "kubectl get pods -A -l app.kubernetes.io/component=kubelet-plugin -o jsonpath={..metadata.uid}/{..restartCount}"
	plugin := r.Do(restarts)
	summary, err := r.Machine("a").Summary()
	r.Must(err)

	r.Do("kubectl annotate node a apportion.dev/out-of-service=" + summary.GPUs[0].UUID + "," + strings.ToLower(summary.GPUs[1].UUID[:len("gpu-12345678")]))
	r.Await("^0$", "kubectl get gpunode a -o jsonpath={.status.usage.freeGPUs}")
	r.Await("Out of service: .*still used by default/stays-", "apportion doctor")
	r.Do("apportion doctor")
	deploy(r, "waits", 1, partition)
	r.Await("out of service", "apportion explain deployment/waits")
	r.Await(`\na +2 +\S+ +0(\.0+)? `, "apportion owners --by node")
	t.Log(r.Do("apportion top --once"))
	awaitRunning(r, "stays", 1, "a")

	r.Do("kubectl annotate node a apportion.dev/out-of-service-")
	awaitRunning(r, "waits", 1, "a")
	r.Await("^"+plugin+"$", restarts)
}
