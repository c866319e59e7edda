package inventory

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// PCIDevice is an NVIDIA GPU as sysfs shows it, whichever kernel driver has it.
//
// All of it is read without the device's lock in the kernel, which an unbind that hangs would hold:
// driver_override, uevent and sriov_numvfs are not.
type PCIDevice struct {
	PCIBusID string `json:"pciBusID"`
	// VendorID and DeviceID are as sysfs writes them: "0x10de".
	VendorID string `json:"vendorID"`
	DeviceID string `json:"deviceID"`
	// OnVFIO is true if one of the kernel's VFIO drivers has it.
	OnVFIO bool `json:"onVFIO,omitempty"`
	// Obstacle says why no virtual machine can have it, and is empty if one can.
	Obstacle string `json:"obstacle,omitempty"`
	// IOMMUFD is true if the kernel has /dev/iommu.
	IOMMUFD bool `json:"iommuFD,omitempty"`
}

// PCIDevices returns NVIDIA's display controllers, by address.
func PCIDevices(sysfs fs.FS) []PCIDevice {
	var all []PCIDevice
	_, noIOMMUFD := fs.Stat(sysfs, "class/misc/iommu")
	for _, address := range gpuAddresses(sysfs) {
		dir := path.Join(pciDevices, address)
		d := PCIDevice{
			PCIBusID: address, VendorID: sysfsText(sysfs, dir+"/vendor"), DeviceID: sysfsText(sysfs, dir+"/device"),
			OnVFIO: IsVFIO(KernelDriver(sysfs, address)), IOMMUFD: noIOMMUFD == nil,
		}
		if _, _, err := IOMMUGroup(sysfs, address); err != nil {
			d.Obstacle = err.Error()
		} else if !d.OnVFIO && heldByModeset(sysfs) {
			d.Obstacle = "nvidia-drm holds it, so its unbind would hang; load that module with modeset=0, or use NVIDIA driver 590 or newer"
		}
		all = append(all, d)
	}
	return all
}

// KernelDriver is the name of the driver that has a PCI function, empty if none has.
func KernelDriver(sysfs fs.FS, address string) string {
	target, err := fs.ReadLink(sysfs, path.Join(pciDevices, address, "driver"))
	if err != nil {
		return ""
	}
	return path.Base(target)
}

// IsVFIO is true for vfio-pci and its variants, such as nvgrace_gpu_vfio_pci.
func IsVFIO(driver string) bool { return strings.Contains(driver, "vfio") }

// IOMMUGroup returns the number of a GPU's group, and the addresses of the GPU's functions in it. It
// fails unless a virtual machine can have the group without taking anything else from the node.
func IOMMUGroup(sysfs fs.FS, gpu string) (group int, functions []string, err error) {
	dir := path.Join(pciDevices, gpu)
	target, err := fs.ReadLink(sysfs, dir+"/iommu_group")
	if err == nil {
		group, err = strconv.Atoi(path.Base(target))
	}
	if err != nil {
		return 0, nil, errors.New("it has no IOMMU group: turn the IOMMU on in the firmware and on the kernel's command line, such as with intel_iommu=on")
	}
	if _, err := fs.Lstat(sysfs, dir+"/virtfn0"); err == nil {
		return 0, nil, errors.New("it has virtual functions: write 0 to its sriov_numvfs")
	}
	members, err := fs.ReadDir(sysfs, dir+"/iommu_group/devices")
	if err != nil {
		return 0, nil, fmt.Errorf("its IOMMU group cannot be read: %w", err)
	}
	slot, _, _ := strings.Cut(gpu, ".")
	for _, member := range members {
		switch address := member.Name(); {
		case strings.HasPrefix(sysfsText(sysfs, path.Join(pciDevices, address, "class")), "0x0604"): // A bridge stays with the host.
		case strings.HasPrefix(address, slot+"."):
			functions = append(functions, address)
		default:
			return 0, nil, fmt.Errorf("it shares IOMMU group %d with the device at %s: turn ACS on in the firmware, or use another slot", group, address)
		}
	}
	return group, functions, nil
}

// heldByModeset says whether the kernel itself has a reference to each GPU, for which an unbind waits
// (nvkms-kapi.c and nv-pci.c of NVIDIA's modules). From driver 590 on, the unbind drops it first.
func heldByModeset(sysfs fs.FS) bool {
	text, _, _ := strings.Cut(sysfsText(sysfs, "module/nvidia/version"), ".")
	major, err := strconv.Atoi(text)
	return err == nil && major < 590 && sysfsText(sysfs, "module/nvidia_drm/parameters/modeset") == "Y"
}
