package recovery

import (
	"os"
	"testing"
	"time"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

// After "kubeadm reset", a partition counted as an administrator's, and its GPU was never whole again.
func TestANodeThatIsResetWithoutARebootGetsItsGPUsBack(t *testing.T) {
	r := shell.Start(t, "reset", cluster.NodeSpec{Name: "a", FakeGPUs: "t4:1"}, cluster.NodeSpec{Name: "b", FakeGPUs: "h100-sxm5-80gb:2", DefaultTimers: true})
	r.Install("webhook: {replicas: 1, nodeSelector: {kubernetes.io/hostname: a}}")
	node := r.Cluster.Node("b")
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: notebook, namespace: default}, spec: %s}`, spec(node, "apportion.dev/partition-memory: 10Gi"))
	r.Await("MIG", "kubectl exec notebook -- nvidia-smi -L")

	// These are the steps of "kubeadm reset", which leaves the CDI specs alone.
	r.Must(node.StopKubelet(t.Context()))
	_, err := node.Exec(t.Context(), "sh", "-c", "for task in $(ctr -n k8s.io tasks ls -q); do ctr -n k8s.io tasks kill -a -s KILL $task; done; true")
	r.Must(err)
	for _, name := range []string{"plugins", "plugins_registry", "dra_manager_state"} {
		r.Must(os.RemoveAll(node.BackingPath("/var/lib/kubelet/" + name)))
	}
	r.Do("kubectl delete node b")
	r.Do("kubectl delete pods -A --field-selector=spec.nodeName=b --force")
	r.Must(node.StartKubelet(t.Context()))

	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: two, namespace: default}, spec: %s}`, spec(node, "nvidia.com/gpu: 2"))
	r.Patience = 6 * time.Minute
	r.Await(`^GPU 0.*\nGPU 1.*\n$`, "kubectl exec two -- nvidia-smi -L")
}

// The plugin's containers kept their mounts of the deleted directories, and mps never answered again.
func TestANodeWhoseKubeletDirectoryIsEmptiedRecovers(t *testing.T) {
	r := shell.Start(t, "wiped", cluster.NodeSpec{Name: "a", FakeGPUs: "l4:2", DefaultTimers: true})
	r.Install("{}")
	node := r.Cluster.Node("a")
	deploy(r, "whole", spec(node, "nvidia.com/gpu: 1"))

	r.Must(node.StopKubelet(t.Context()))
	for _, name := range []string{"plugins", "plugins_registry", "dra_manager_state"} {
		r.Must(os.RemoveAll(node.BackingPath("/var/lib/kubelet/" + name)))
	}
	r.Must(node.StartKubelet(t.Context()))

	started := time.Now()
	deploy(r, "mps", spec(node, "apportion.dev/gpu-memory: 4Gi, apportion.dev/gpu-compute-percent: 50"))
	r.Await("True", `kubectl get resourceclaims -o jsonpath={..conditions[?(@.type=="MPS")].status}`)
	r.Await(`(?m)^a .* Ready `, "apportion doctor")
	t.Logf("the node is ready after %s", time.Since(started).Round(time.Second))
}
