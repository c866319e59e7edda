package busynodes

import (
	"fmt"
	"maps"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/plan/catalog"
)

// NewAllocated is the state of a cluster without claims.
func NewAllocated() schedulerapi.AllocatedState {
	return schedulerapi.AllocatedState{
		AllocatedDevices:         sets.New[schedulerapi.DeviceID](),
		AllocatedSharedDeviceIDs: sets.New[schedulerapi.SharedDeviceID](),
		AggregatedCapacity:       schedulerapi.NewConsumedCapacityCollection(),
	}
}

// Allocate adds the allocations on nodes that are all used alike, as kube-scheduler gathers them
// from the claims' status. There is a use for each of a node's GPUs.
func (w Way) Allocate(state schedulerapi.AllocatedState, nodeNames []string, node inventory.Node, uses []Use) {
	model := devicemodel.Build(node, w.Policy)
	for i, gpu := range node.GPUs {
		whole, _ := model.GPU(gpu.UUID)
		for _, device := range model.DevicesOf(gpu.UUID) {
			if !uses[i].holds(device) {
				continue
			}
			for _, nodeName := range nodeNames {
				id := schedulerapi.MakeDeviceID(catalog.DefaultDriverName, w.pool(nodeName, whole.API.Name), device.API.Name)
				if !device.Shareable {
					state.AllocatedDevices.Insert(id)
					continue
				}
				for n, share := range uses[i].of(device) {
					shareID := types.UID(fmt.Sprintf("%s-%d", id, n))
					state.AllocatedSharedDeviceIDs.Insert(schedulerapi.MakeSharedDeviceID(id, &shareID))
					state.AggregatedCapacity.Insert(schedulerapi.NewDeviceConsumedCapacity(id, share))
				}
			}
		}
	}
}

// of returns the capacities that each claim consumes on a device that it holds.
func (u Use) of(device devicemodel.Device) []map[resourceapi.QualifiedName]resource.Quantity {
	if !device.Shareable {
		return []map[resourceapi.QualifiedName]resource.Quantity{nil}
	}
	all := map[resourceapi.QualifiedName]resource.Quantity{}
	for name, capacity := range device.API.Capacity {
		all[name] = *capacity.RequestPolicy.Default
	}
	if u.Whole || device.Partition != nil {
		return []map[resourceapi.QualifiedName]resource.Quantity{all}
	}
	var shares []map[resourceapi.QualifiedName]resource.Quantity
	for _, memory := range u.Shares {
		share := maps.Clone(all)
		share[devicemodel.CapacityMemory] = memory
		shares = append(shares, share)
	}
	return shares
}

// Results returns one node's allocations as they appear in claims, without requests and share IDs.
func (w Way) Results(nodeName string, node inventory.Node, uses []Use) []resourceapi.DeviceRequestAllocationResult {
	return w.ResultsOf(devicemodel.Build(node, w.Policy), nodeName, node, uses)
}

// ResultsOf is [Way.Results] with the node's model.
func (w Way) ResultsOf(model *devicemodel.Model, nodeName string, node inventory.Node, uses []Use) (results []resourceapi.DeviceRequestAllocationResult) {
	for i, gpu := range node.GPUs {
		for _, device := range model.DevicesOf(gpu.UUID) {
			if !uses[i].holds(device) {
				continue
			}
			for _, share := range uses[i].of(device) {
				results = append(results, resourceapi.DeviceRequestAllocationResult{
					Driver: catalog.DefaultDriverName, Pool: w.pool(nodeName, device.Name.Whole().String()), Device: device.API.Name, ConsumedCapacity: share,
				})
			}
		}
	}
	return results
}
