package fakegpu

import (
	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/migrules"
)

// SetVGPUGuest switches on or off that all GPUs of the machine are virtual GPUs, as the products
// "vgpu-..." always are. NVML then refuses to change the MIG mode (open-gpu-kernel-modules 595,
// subdeviceCtrlCmdGpuSetPartitioningMode_IMPL), and to create and destroy GPU instances (nvml.h).
// [Machine.SetMIGMode], [Machine.CreateMIG] and [Machine.DestroyMIG] act as the hypervisor. A guest
// with one partition, which is all that a real one can have, lists only that partition's profile, and
// its placement is empty (kernel_mig_manager.c). Other guests list all profiles.
func (m *Machine) SetVGPUGuest(on bool) error {
	return m.update(func(st *state) error {
		st.MIG.VGPUGuest = on
		return nil
	})
}

func (v gpuView) guest() bool {
	return v.state.MIG.VGPUGuest || v.product.Virtual()
}

// emptyPlace is how NVML reports the empty range of a guest's partition.
var emptyPlace = migrules.Placement{Start: 1}

func (v gpuView) backedByMIG() bool { return v.guest() && len(v.Instances) == 1 }

func (v gpuView) GetVirtualizationMode() nvml.GpuVirtualizationMode {
	if v.guest() {
		return nvml.GPU_VIRTUALIZATION_MODE_VGPU
	}
	return nvml.GPU_VIRTUALIZATION_MODE_NONE
}
