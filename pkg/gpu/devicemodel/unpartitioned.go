package devicemodel

import (
	"cmp"
	"fmt"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// guestReason is why no partition is created on a virtual GPU.
const guestReason = "it is a vGPU, whose MIG mode and partitions only the hypervisor can change"

// unpartitionedReason says why a GPU with MIG offers no partitions to create although the policy
// wants them, and what to do. It is empty if it offers some, or if its mode is the administrator's choice.
func unpartitionedReason(gpu inventory.GPU, policy Policy) string {
	switch mig := gpu.MIG; {
	case policy.NoPartitions || mig.Enabled == nil || gpu.Problem != "" || policy.keepsWhole(policy.sharingOf(gpu)):
		return ""
	case gpu.VGPU:
		return guestReason + ": create them there, or set partitions.enabled=false"
	case !*mig.Enabled && !mig.ModeNeedsReset && len(mig.Profiles) == 0:
		return fmt.Sprintf("NVML lists no MIG profiles while the MIG mode is off, as it does before NVIDIA driver %d: upgrade the NVIDIA driver, or enable the mode (nvidia-smi -i %s -mig 1)",
			inventory.ProfilesWithoutModeSince, cmp.Or(gpu.PCIBusID, gpu.UUID))
	}
	return ""
}
