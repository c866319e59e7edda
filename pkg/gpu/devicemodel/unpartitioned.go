package devicemodel

import (
	"cmp"
	"fmt"
	"slices"

	gpufacts "apportion.dev/apportion/pkg/gpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// guestReason is why no partition is created on a virtual GPU.
const guestReason = "it is a vGPU, whose MIG mode and partitions only the hypervisor can change"

// MayHangReason says why a node with [Model.MayHang] offers no new partitions, and what to do.
const MayHangReason = "NVIDIA drivers 570.124.06 to 570.158.01 can hang on a node with both partitions and whole GPUs: " +
	"upgrade the NVIDIA driver, or set partitions.allowOnHangingDrivers=true"

// mayHang reports whether a new partition could leave GPUs both in and out of MIG mode, under a driver that can then hang.
func mayHang(node inventory.Node, policy Policy) bool {
	if policy.NoPartitions || policy.PartitionsOnHangingDrivers || len(node.GPUs) < 2 {
		return false
	}

	isWhole := func(gpu inventory.GPU) bool { return gpu.MIG.Enabled == nil || !*gpu.MIG.Enabled }
	return gpufacts.HangsWithMixedMIG(node.DriverVersion.Raw) && slices.ContainsFunc(node.GPUs, isWhole)
}

// WithholdsPartitions reports whether some GPU offers no new partitions because of [Model.MayHang].
func (m *Model) WithholdsPartitions() bool {
	return slices.ContainsFunc(m.Unpartitioned, func(s Skipped) bool { return s.Reason == MayHangReason })
}

// unpartitionedReason says why a GPU with MIG offers no partitions to create although the policy
// wants them, and what to do. It is empty if it offers some, or if its mode is the administrator's choice.
func (m *Model) unpartitionedReason(gpu inventory.GPU, policy Policy) string {
	switch mig := gpu.MIG; {
	case policy.NoPartitions || mig.Enabled == nil || gpu.Problem != "" || policy.keepsWhole(policy.sharingOf(gpu)):
		return ""
	case gpu.VGPU:
		return guestReason + ": create them there, or set partitions.enabled=false"
	case !*mig.Enabled && mig.ModeNeedsReset:
		return ""
	case m.MayHang:
		return MayHangReason
	case !*mig.Enabled && len(mig.Profiles) == 0:
		return fmt.Sprintf("NVML lists no MIG profiles while the MIG mode is off, as it does before NVIDIA driver %d: upgrade the NVIDIA driver, or enable the mode (nvidia-smi -i %s -mig 1)",
			inventory.ProfilesWithoutModeSince, cmp.Or(gpu.PCIBusID, gpu.UUID))
	}
	return ""
}
