package allocator

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/allocator/internal/solver"
)

// HeldDevice is a device of a template, or a share of it, that is taken on every node.
type HeldDevice struct {
	// Name is the device's name in the template.
	Name string
	// Consumed is what a share takes of each capacity, nil for an exclusive device.
	Consumed map[resourceapi.QualifiedName]resource.Quantity
}

// heldOnEveryNode is what templates say is taken, nil if nothing.
func heldOnEveryNode(templates []Template) *solver.Usage {
	if !slices.ContainsFunc(templates, func(t Template) bool { return len(t.Held) > 0 }) {
		return nil
	}
	state := Allocated(nil, nil)
	for _, t := range templates {
		for _, held := range t.Held {
			id := schedulerapi.MakeDeviceID(t.Driver, t.Pool, held.Name)
			if held.Consumed == nil {
				state.AllocatedDevices.Insert(id)
				continue
			}
			state.AllocatedSharedDeviceIDs.Insert(schedulerapi.MakeSharedDeviceID(id, nil))
			state.AggregatedCapacity.Insert(schedulerapi.NewDeviceConsumedCapacity(id, held.Consumed))
		}
	}
	return solver.NewUsage(state)
}

// writeHeld writes a text that is equal for equal lists.
func writeHeld(w io.Writer, devices []HeldDevice) {
	for _, d := range devices {
		fmt.Fprintf(w, "%q%t", d.Name, d.Consumed == nil)
		for _, name := range slices.Sorted(maps.Keys(d.Consumed)) {
			amount := d.Consumed[name]
			fmt.Fprintf(w, "%q%q", name, amount.String())
		}
	}
}

// HeldByClaims says what claims of the cluster hold on a node that is not initialized, by the names
// that the devices have in the templates. The shares of a device are summed up. There is nothing
// for any other target.
func (a *Allocator) HeldByClaims(on Target) []DeviceAllocation {
	if on.Node == nil || len(on.InstanceTypes) == 0 {
		return nil
	}
	state := a.heldState(on.Node, &templateSet{templates: on.InstanceTypes[0].Templates})
	if state == nil {
		return nil
	}
	var all []DeviceAllocation
	for id := range state.AllocatedDevices {
		all = append(all, DeviceAllocation{Device: id, Template: true})
	}
	for shared := range state.AllocatedSharedDeviceIDs {
		d := DeviceAllocation{Device: shared.GetDeviceID(), Template: true, Consumed: map[resourceapi.QualifiedName]resource.Quantity{}}
		for name, amount := range state.AggregatedCapacity[d.Device] {
			d.Consumed[name] = amount.DeepCopy()
		}
		all = append(all, d)
	}
	slices.SortFunc(all, func(a, b DeviceAllocation) int { return cmp.Compare(a.Device.String(), b.Device.String()) })
	return all
}
