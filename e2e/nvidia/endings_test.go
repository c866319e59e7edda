package nvidia

import (
	"context"
	"strings"
	"testing"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
)

// prepareAs allocates devices to the claim with a UID, and has it prepared.
func (n *node) prepareAs(uid types.UID, names ...string) (claim *resourceapi.ResourceClaim) {
	n.t.Helper()
	var results []resourceapi.DeviceRequestAllocationResult
	for _, name := range names {
		one, err := n.plugin.Allocate(uid, n.device(name))
		noError(n.t, err)
		claim = one.DeepCopy()
		results = append(results, claim.Status.Allocation.Devices.Results...)
	}
	claim.Status.Allocation.Devices.Results = results
	noError(n.t, n.plugin.Create("resourceclaims", claim))

	ctx, cancel := context.WithTimeout(n.t.Context(), kubeletTimeout)
	defer cancel()
	noError(n.t, n.plugin.Prepare(ctx, claim))
	return claim
}

func (n *node) awaitNoPartition() {
	n.t.Helper()
	n.await("the partition to be removed", func() bool {
		listed, err := n.smiCommand("-L").CombinedOutput()
		return err == nil && strings.Count(string(listed), "GPU-") == n.gpus && !strings.Contains(string(listed), "MIG")
	})
}

func TestAPodWithAPartitionEndsOnADrainedGPU(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		m.allowPartitions(0)
		n := m.startPlugin()
		partition := partitionName(0, "3g-40gb", 4)
		claim := n.prepare(partition)
		isDrained := func() bool {
			device, _ := n.published(partition)
			return len(device.Taints) == 1 && device.Taints[0].Value == "GPUDrained"
		}

		m.smi("drain", "-p", "0000:18:00.0", "-m", "1")
		n.await("the drain to be noticed", isDrained)
		n.unprepare(claim)
		n.observe(65 * time.Second) // Three cleanups fail meanwhile.
		if !isDrained() {
			t.Errorf("the taints are %v", n.device(partition).Taints)
		}

		m.smi("drain", "-p", "0000:18:00.0", "-m", "0")
		n.awaitNoPartition()
		n.awaitTaints("")
	})
}

func TestAMissingGPUHoldsUpNeitherTheClaimsOtherGPUNorItsNextPod(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		m.allowPartitions(0, 1)
		n := m.startPlugin()
		uid := uuid.NewUUID()
		claim := n.prepareAs(uid, partitionName(0, "3g-40gb", 0), partitionName(1, "3g-40gb", 0))

		// NVML leaves out a GPU that the kernel module cannot start.
		m.inject(fault{gpu: 1, command: allocateDevice, status: 0x1f})
		n.restartPlugin()
		n.await("the GPU to be missing", func() bool { return n.taints(1) == "unpublished" || strings.Contains(n.taints(1), "lost") })
		n.unprepare(claim)

		n.unprepare(n.prepare(gpuName(0)))
		n.unprepare(n.prepareAs(uid, partitionName(0, "1g-10gb", 0)))

		m.repair()
		n.awaitNoPartition()
	})
}
