package nvidia

import (
	"context"
	"strings"
	"testing"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"

	"apportion.dev/apportion/pkg/try/standalone"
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

func TestALeftoverOutlivesASlowStart(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		m.allowPartitions(1)
		n := m.startPlugin()
		claim := n.prepare(partitionName(1, "3g-40gb", 0))

		m.inject(fault{gpu: 1, command: allocateDevice, status: 0x1f})
		n.restartPlugin()
		n.await("the GPU to be missing", func() bool { return n.taints(1) == "unpublished" || strings.Contains(n.taints(1), "lost") })
		n.unprepare(claim)

		// Only the first reading makes this call, and the start waits five seconds for it.
		m.inject(fault{gpu: 0, command: readGPUInfo, delay: 8 * time.Second, once: true})
		n.restartPlugin()
		n.observe(15 * time.Second)

		m.repair()
		n.awaitNoPartition()
	})
}

func TestATimeSliceEndsWithItsClaim(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		claim, err := n.plugin.Allocate(uuid.NewUUID(), n.device(gpuName(0)))
		noError(t, err)
		claim = claim.DeepCopy()
		parameters := `{"apiVersion":"resource.apportion.dev/v1alpha1","kind":"GPUConfig","sharing":{"timeSlicing":{"interval":"Long"}}}`
		claim.Status.Allocation.Devices.Config = []resourceapi.DeviceAllocationConfiguration{{
			Source: resourceapi.AllocationConfigSourceClass,
			Opaque: &resourceapi.OpaqueDeviceConfiguration{Driver: standalone.DriverName, Parameters: runtime.RawExtension{Raw: []byte(parameters)}},
		}}
		noError(t, n.plugin.Create("resourceclaims", claim))
		wantInterval := func(want string) {
			t.Helper()
			if listed := m.smi("compute-policy", "--list"); !strings.Contains(strings.ToLower(listed), want) {
				t.Errorf("want the time slice %s:\n%s", want, listed)
			}
		}

		n.prepareDevices(claim)
		wantInterval("long")
		n.unprepare(claim)
		wantInterval("default")
	})
}
