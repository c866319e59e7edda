package follow

import (
	"fmt"
	"maps"
	"slices"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// HasGPU reports whether an entry of [devicemodel.OutOfServiceAnnotation] names a GPU of the node, even a missing one.
func (v View) HasGPU(entry string) bool {
	known := slices.Clone(v.Node.GPUs)
	for uuid, record := range v.Health {
		known = append(known, inventory.GPU{UUID: uuid, PCIBusID: record.PCIBusID})
	}
	for _, d := range v.Model.VFIO {
		known = append(known, inventory.GPU{UUID: d.Name.Whole().String(), PCIBusID: d.PCIBusID})
	}
	for _, address := range slices.Concat(v.Node.Unlisted, v.Node.LeftOut) {
		known = append(known, inventory.GPU{PCIBusID: address})
	}

	return slices.ContainsFunc(known, func(gpu inventory.GPU) bool {
		return devicemodel.IsOutOfService([]string{entry}, gpu.UUID, gpu.PCIBusID)
	})
}

// InService reports whether no entry names the GPU with a UUID.
func (v View) InService(uuid string) bool {
	return !devicemodel.IsOutOfService(v.OutOfService, uuid, v.Health[uuid].PCIBusID)
}

// warnOfUnknown warns of the new entries that name no GPU of the node.
func (s State) warnOfUnknown(outOfService []string) (effects []Effect) {
	for _, entry := range outOfService {
		if !slices.Contains(s.policy.OutOfService, entry) && !s.view.HasGPU(entry) {
			effects = append(effects, Warn{Reason: "OutOfServiceUnknown", Message: fmt.Sprintf(
				"The annotation %s names %.64q, but the node knows no such GPU; use a UUID, a PCI address, or a name that apportion owners shows", devicemodel.OutOfServiceAnnotation, entry)})
		}
	}
	return effects
}

// replacedGPUs returns the recorded GPUs that have left the machine, if at least as many new cards have
// come into other slots. With fewer, nobody can tell which of them was replaced.
func replacedGPUs(known map[string]health.Record, node inventory.Node) []string {
	left := maps.Clone(known)
	arrived := 0
	for _, gpu := range node.GPUs {
		before := len(left)
		maps.DeleteFunc(left, func(uuid string, r health.Record) bool { return uuid == gpu.UUID || r.PCIBusID == gpu.PCIBusID })
		if len(left) == before && gpu.UUID != "" {
			arrived++
		}
	}

	unlisted := slices.Concat(node.Unlisted, node.LeftOut)
	maps.DeleteFunc(left, func(_ string, r health.Record) bool { return slices.Contains(unlisted, r.PCIBusID) })
	if arrived < len(left) {
		return nil
	}
	return slices.Sorted(maps.Keys(left))
}

// withoutReplaced drops the records of replaced GPUs that are out of service, which would otherwise count
// as lost once the annotation is removed. A GPU that left without an administrator's word stays a fault.
func (s State) withoutReplaced(records map[string]health.Record) map[string]health.Record {
	records = maps.Clone(records)
	for _, uuid := range s.replaced {
		if devicemodel.IsOutOfService(s.policy.OutOfService, uuid, records[uuid].PCIBusID) {
			delete(records, uuid)
		}
	}
	return records
}
