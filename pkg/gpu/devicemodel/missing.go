package devicemodel

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

const reasonLeftOut = "the NVIDIA kernel module has it, but NVML does not list it; look for RmInitAdapter in the kernel's log, and reboot the node; " +
	"to do without the GPU, add its address to the Node's annotation " + OutOfServiceAnnotation

// skipMissing adds the GPUs that NVML does not list to Skipped. Those with a health record come last.
func (m *Model) skipMissing(node inventory.Node, policy Policy) {
	var recorded []Skipped
	for _, uuid := range slices.Sorted(maps.Keys(policy.Health)) {
		record := policy.Health[uuid]
		gpu := *cmp.Or(record.Known, &inventory.GPU{})
		gpu.UUID = uuid
		gpu.PCIBusID = record.PCIBusID
		if lists(node, gpu) {
			continue
		}

		reason, byPolicy := absentOnPurpose(node, gpu, policy)
		// Without a usable driver, nobody knows which GPUs there are.
		if !byPolicy && inventory.DriverUsable(node) && record.Status().Action.IsUnhealthy() {
			reason = fmt.Sprintf("NVML no longer lists it at %s; look for the cause in the kernel's log; to do without the GPU, add its UUID to the Node's annotation %s; "+
				"if you removed it, run `apportion device clear %s` in the pod of the node's kubelet plugin", cmp.Or(gpu.PCIBusID, "any address"), OutOfServiceAnnotation, uuid)
		}
		if reason != "" {
			recorded = append(recorded, Skipped{UUID: uuid, PCIBusID: gpu.PCIBusID, Reason: reason, ByPolicy: byPolicy})
		}
	}

	for _, address := range node.LeftOut {
		gpu := inventory.GPU{PCIBusID: address}
		_, byPolicy := absentOnPurpose(node, gpu, policy)
		isRecorded := slices.ContainsFunc(recorded, func(s Skipped) bool { return s.PCIBusID == address })
		if !byPolicy && !isRecorded && !lists(node, gpu) {
			m.Skipped = append(m.Skipped, Skipped{PCIBusID: address, Reason: reasonLeftOut})
		}
	}
	m.Skipped = append(m.Skipped, recorded...)
}

// lists reports whether the node's GPUs, which include those lent to virtual machines, have the UUID or the address of gpu.
func lists(node inventory.Node, gpu inventory.GPU) bool {
	return slices.ContainsFunc(node.GPUs, func(other inventory.GPU) bool {
		return (gpu.UUID != "" && other.UUID == gpu.UUID) || (gpu.PCIBusID != "" && other.PCIBusID == gpu.PCIBusID)
	})
}

// absentOnPurpose reports whether, and how, an administrator has decided to do without a GPU.
func absentOnPurpose(node inventory.Node, gpu inventory.GPU, policy Policy) (reason string, onPurpose bool) {
	if slices.ContainsFunc(node.PCI, func(d inventory.PCIDevice) bool { return d.OnVFIO && d.PCIBusID == gpu.PCIBusID }) {
		return "it is bound to VFIO", true
	}
	if entry := policy.excludes(gpu); entry != "" {
		return fmt.Sprintf("excluded by the policy's entry %q", entry), true
	}
	return "", false
}
