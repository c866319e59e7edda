package parity

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

// The GPU Operator's default strategy is single, and docs/platforms.md advises none.
func TestAPartitionSpoilsTheProductLabelOnlyUnderTheStrategySingle(t *testing.T) {
	r := shell.Start(t, "gfd", cluster.NodeSpec{Name: "node-a", FakeGPUs: "h100-sxm5-80gb:2"})
	r.Install("{}")
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: partition, namespace: default},
		spec: {containers: [{name: main, image: %q, command: [sleep, 1d], resources: {limits: {apportion.dev/partition-memory: 10Gi}}}]}}`, cluster.BusyboxImage)
	r.Await("1g.10gb", "kubectl exec partition -- nvidia-smi -L")
	programs, err := r.Cluster.NVIDIAPrograms(t.Context())
	r.Must(err)

	node := r.Cluster.Node("node-a")
	for strategy, product := range map[string]string{"single": "NVIDIA-H100-80GB-HBM3-MIG-INVALID", "none": "NVIDIA-H100-80GB-HBM3"} {
		_, err := node.Exec(t.Context(), "env", "LD_LIBRARY_PATH="+driverRoot+"/usr/lib/x86_64-linux-gnu:"+driverRoot+"/usr/lib/aarch64-linux-gnu",
			filepath.Join(filepath.Dir(programs[0]), "gpu-feature-discovery"), "--oneshot", "--use-node-feature-api=false", "--mig-strategy="+strategy, "--output-file="+mpsRoot+"-labels")
		r.Must(err)

		labels, err := os.ReadFile(node.BackingPath(mpsRoot + "-labels"))
		if err != nil || !strings.Contains(string(labels), "nvidia.com/gpu.product="+product+"\n") {
			t.Errorf("under %s the labels are %s, %v", strategy, labels, err)
		}
	}
}
