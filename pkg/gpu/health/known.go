package health

import (
	"maps"
	"slices"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// Remember returns the records with what each GPU of a node is, as long as it answers. The node
// should not have partitions that come and go with claims.
func Remember(records map[string]Record, node inventory.Node) map[string]Record {
	records = maps.Clone(records)
	for _, gpu := range node.GPUs {
		record, known := records[gpu.UUID]
		if !known || gpu.Lent || gpu.Problem != "" || gpu.MIG.Problem != "" {
			continue
		}
		gpu.Index, gpu.Condition, gpu.XIDs = 0, inventory.Condition{}, nil
		if mig := &gpu.MIG; len(mig.Instances) == 0 {
			mig.Instances = nil
			if mig.Enabled != nil && !mig.ModeNeedsReset {
				// The mode follows the claims, which must not cost a write each.
				mig.Enabled, mig.Pending = new(false), new(false)
			}
		}
		record.Known = &gpu
		records[gpu.UUID] = record
	}
	return records
}

// Recall is the node with each GPU that tells no UUID as it was recorded at its PCI address, and
// with its problem. So a GPU that was lost before this process began keeps its name and its devices.
// One that NVML does not count any more is brought back only while it is [inventory.Node.Unlisted].
func Recall(records map[string]Record, node inventory.Node) inventory.Node {
	node.GPUs = slices.Clone(node.GPUs)
	for i, now := range node.GPUs {
		if now.UUID != "" || now.PCIBusID == "" {
			continue
		}
		for _, uuid := range slices.Sorted(maps.Keys(records)) {
			record := records[uuid]
			if record.PCIBusID != now.PCIBusID || slices.ContainsFunc(node.GPUs, func(gpu inventory.GPU) bool { return gpu.UUID == uuid }) {
				continue
			}
			before := now
			if record.Known != nil {
				before = *record.Known
			}
			before.UUID, before.PCIBusID = uuid, now.PCIBusID
			node.GPUs[i] = before.WithProblemOf(now)
			break
		}
	}
	if len(node.Unlisted) == 0 {
		return node
	}

	unlisted := inventory.GPU{Index: -1, Problem: "NVML does not list the GPU, although the kernel driver has it", Unconfirmed: true, Retrying: true}
	for _, gpu := range Recorded(records) {
		if slices.Contains(node.Unlisted, gpu.PCIBusID) && !slices.ContainsFunc(node.GPUs, func(other inventory.GPU) bool { return other.UUID == gpu.UUID }) {
			node.GPUs = append(node.GPUs, gpu.WithProblemOf(unlisted))
		}
	}
	slices.SortStableFunc(node.GPUs, inventory.CompareGPUs)
	return node
}

// Recorded returns the GPUs as they were when they last answered, without those that are gone. They
// have no index.
func Recorded(records map[string]Record) (gpus []inventory.GPU) {
	for _, record := range records {
		if record.Known != nil && actionIn(record.Causes, causeAbsent) == None {
			gpu := *record.Known
			gpu.Index = -1
			gpus = append(gpus, gpu)
		}
	}
	slices.SortFunc(gpus, inventory.CompareGPUs)
	return gpus
}

// WithLent is the node with the GPUs that claims have lent to virtual machines, given as their UUIDs
// by PCI address. Those that the NVIDIA driver does not answer for are as they were recorded.
func WithLent(records map[string]Record, node inventory.Node, lent map[string]string) inventory.Node {
	if len(lent) == 0 {
		return node
	}
	node.GPUs = slices.DeleteFunc(slices.Clone(node.GPUs), func(gpu inventory.GPU) bool { return gpu.Problem != "" && lent[gpu.PCIBusID] != "" })
	for address, uuid := range lent {
		if slices.ContainsFunc(node.GPUs, func(gpu inventory.GPU) bool { return gpu.UUID == uuid }) {
			continue
		}
		var gpu inventory.GPU
		if known := records[uuid].Known; known != nil {
			gpu = *known
		}
		gpu.UUID, gpu.PCIBusID, gpu.Minor, gpu.Lent = uuid, address, nil, true
		node.GPUs = append(node.GPUs, gpu)
	}
	slices.SortStableFunc(node.GPUs, inventory.CompareGPUs)
	return node
}
