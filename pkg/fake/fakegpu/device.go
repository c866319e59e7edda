package fakegpu

import (
	"slices"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/chassis"
	"apportion.dev/apportion/pkg/fake/fakeroot"
	"apportion.dev/apportion/pkg/fake/notsupported"
)

// device is the handle of a GPU. Two handles of the same GPU are equal. It holds
// no facts: every call looks at the machine as it is then. Calls that need no more than
// the GPU's state are methods of [gpuView]; the handle's methods for them are generated.
type device struct {
	notsupported.Device
	lib  *library
	uuid string
}

// read is the start of every call on the GPU: what the GPU is now, or the code
// that the call returns instead.
func (d device) read(call string) (gpuView, nvml.Return) {
	if strings.HasPrefix(call, "Gpm") {
		return d.readAs("nvml", call)
	}
	return d.readAs("nvmlDevice", call)
}

// readAs is read for a C function whose name has a different prefix.
func (d device) readAs(prefix, call string) (gpuView, nvml.Return) {
	st, ret := d.lib.readFor(d.uuid, prefix+call)
	if ret != nvml.SUCCESS {
		return gpuView{}, ret
	}
	v, ok := st.byUUID(d.uuid)
	if !ok {
		return gpuView{}, nvml.ERROR_GPU_IS_LOST
	}
	if v.Lost && slices.Contains(cachedCalls, call) && d.lib.hasCached(v) {
		return v, nvml.SUCCESS
	}
	// Such a driver takes the failure to read the MIG mode for a mode that is off.
	if v.Lost && call == "GetGpuInstanceProfileInfo" && d.lib.hasCached(v) && fakeroot.Branch(st.DriverVersion) < 550 {
		return v, nvml.ERROR_NOT_SUPPORTED
	}
	return v, v.failure(call)
}

func (v gpuView) GetUUID() string { return v.uuid }

func (v gpuView) GetName() string { return v.product.ProductName }

func (v gpuView) GetBrand() nvml.BrandType { return brands[v.product.Brand] }

func (v gpuView) GetArchitecture() nvml.DeviceArchitecture {
	return architectures[v.product.Architecture]
}

func (v gpuView) GetCudaComputeCapability() (int, int, nvml.Return) {
	major, minor, err := v.product.ComputeCapabilityNumbers()
	if err != nil {
		return 0, 0, nvml.ERROR_UNKNOWN
	}
	return major, minor, nvml.SUCCESS
}

func (v gpuView) GetIndex() int {
	return slices.IndexFunc(v.state.present(), func(other gpuView) bool { return other.uuid == v.uuid })
}

func (v gpuView) GetMinorNumber() int { return (v.slot.Number + int(v.state.FirstMinor)) % MaxGPUs }

func (v gpuView) GetSerial() string { return chassis.Serial(v.state.Node, v.Slot, v.product.Name) }

func (v gpuView) GetBoardPartNumber() string { return v.product.BoardPartNumber }

func (v gpuView) GetBoardId() uint32 { return v.slot.Bus() << 8 }

func (v gpuView) GetVbiosVersion() string { return "96.00.74.00.01" }

func (v gpuView) GetNumGpuCores() int { return v.product.Cores }

func (v gpuView) GetPciInfo() nvml.PciInfo {
	return pciInfo(v.slot.Bus(), v.product.PCI.DeviceID, v.product.PCI.SubsystemID)
}

func (v gpuView) GetPciInfoExt() nvml.PciInfoExt {
	info := v.GetPciInfo()
	return nvml.PciInfoExt{
		Domain: info.Domain, Bus: info.Bus, Device: info.Device, PciDeviceId: info.PciDeviceId,
		PciSubSystemId: info.PciSubSystemId, BaseClass: 0x03, SubClass: 0x02, BusId: info.BusId,
	}
}

// pciInfo describes function 0 of device 0 on a bus of domain 0, with the address
// in NVML's two spellings.
func pciInfo(bus, deviceID, subsystemID uint32) nvml.PciInfo {
	info := nvml.PciInfo{Bus: bus, PciDeviceId: deviceID, PciSubSystemId: subsystemID}
	address := strings.ToUpper(chassis.PCIAddress(bus))
	copyChars(info.BusIdLegacy[:], address)
	copyChars(info.BusId[:], "0000"+address)
	return info
}

func copyChars(dst []int8, src string) {
	for i := 0; i < len(src) && i < len(dst)-1; i++ {
		dst[i] = int8(src[i])
	}
}

func (v gpuView) IsMigDeviceHandle() bool { return false }

func (v gpuView) GetMemoryInfo() nvml.Memory {
	m := v.GetMemoryInfo_v2()
	// Version 1 counts what the driver keeps as used.
	return nvml.Memory{Total: m.Total, Free: m.Free, Used: m.Used + m.Reserved}
}

const mebibyte = 1 << 20

// GetMemoryInfo_v2 gives the GPU's memory in bytes, as this process sees it.
func (v gpuView) GetMemoryInfo_v2() nvml.Memory_v2 { return v.within(v.share(nil), v.memory()) }

func (v gpuView) memory() nvml.Memory_v2 {
	total := v.product.Memory.TotalMiB * mebibyte
	reserved := v.product.Memory.ReservedMiB * mebibyte
	used := min(max(v.Load.MemoryBytes, memoryOf(v.Load.Processes))+v.allocated(), total-reserved)
	return nvml.Memory_v2{Total: total, Reserved: reserved, Used: used, Free: total - reserved - used}
}

func memoryOf(processes []Process) uint64 {
	var sum uint64
	for _, p := range processes {
		sum += p.MemoryBytes
	}
	return sum
}

func (v gpuView) GetBAR1MemoryInfo() nvml.BAR1Memory {
	// The BAR is the next power of two above the memory.
	total := uint64(mebibyte)
	for total < v.product.Memory.TotalMiB*mebibyte {
		total *= 2
	}
	return nvml.BAR1Memory{Bar1Total: total, Bar1Free: total - mebibyte, Bar1Used: mebibyte}
}

func (v gpuView) GetMemoryBusWidth() uint32 { return v.product.Memory.BusWidthBits }

func (v gpuView) GetComputeMode() nvml.ComputeMode { return v.ComputeMode }

// SetComputeMode refuses EXCLUSIVE_THREAD, which nvml.h marks as removed.
func (d device) SetComputeMode(mode nvml.ComputeMode) nvml.Return {
	if mode < nvml.COMPUTEMODE_DEFAULT || mode >= nvml.COMPUTEMODE_COUNT || mode == nvml.COMPUTEMODE_EXCLUSIVE_THREAD {
		return nvml.ERROR_INVALID_ARGUMENT
	}
	return d.change("SetComputeMode", func(v gpuView) nvml.Return {
		v.ComputeMode = mode
		return nvml.SUCCESS
	})
}

func (v gpuView) GetPersistenceMode() nvml.EnableState { return nvml.FEATURE_ENABLED }

func (v gpuView) GetGspFirmwareVersion() string { return v.state.DriverVersion }

// The PCIe link runs at its best.

func (v gpuView) GetCurrPcieLinkGeneration() int { return v.product.PCI.Generation }

func (v gpuView) GetMaxPcieLinkGeneration() int { return v.product.PCI.Generation }

func (v gpuView) GetCurrPcieLinkWidth() int { return v.product.PCI.Width }

func (v gpuView) GetMaxPcieLinkWidth() int { return v.product.PCI.Width }

func (v gpuView) GetPcieReplayCounter() int { return 0 }

// GetMultiGpuBoard gives 0: none of the products has two GPUs on a board.
func (v gpuView) GetMultiGpuBoard() int { return 0 }
