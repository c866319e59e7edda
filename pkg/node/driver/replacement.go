package driver

import (
	"slices"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/prepare"
)

// replacementOf names the device that has taken the place of one that a claim held before the reboot. It is
// empty if the held one is there, or may yet appear. The pods of a replaced device are deleted regardless of
// disruption budgets, so this takes proof, and not only an absence.
func replacementOf(held prepare.Device, node inventory.Node, model *devicemodel.Model) string {
	if device, known := model.Device(held.Device); (known && !device.Missing) || !inventory.DriverUsable(node) {
		return ""
	}

	present := slices.ContainsFunc(node.GPUs, func(gpu inventory.GPU) bool { return gpu.UUID == held.GPU })
	for _, d := range model.Devices {
		replaced := !present && held.Slot != "" && d.PCIBusID == held.Slot
		// A GPU without partitions proves nothing: an administrator's are created some time after a boot.
		repartitioned := d.GPUUUID == held.GPU && d.MIGDevice != "" && overlaps(held.Placement, d)
		if replaced || repartitioned {
			return d.API.Name
		}
	}
	return ""
}

// overlaps takes nil for the whole GPU.
func overlaps(held *prepare.Placement, other devicemodel.Device) bool {
	return held == nil || held.Start < other.Partition.Start+other.Size && other.Partition.Start < held.Start+held.Size
}
