// Package survey turns what the allocator says of each device of a place into what a user counts:
// GPUs, each in one state. It knows a GPU by its attributes, not by the name of its driver.
package survey

import (
	"cmp"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/diagnosis"
)

// Place is the devices of a node or an instance type, with what is held of them.
type Place struct {
	Devices *deviceset.Set
	Held    deviceset.Holdings
	// allocations are what Held sums up.
	allocations []deviceset.Held
}

// NewPlace is for devices of which claims hold some.
func NewPlace(devices *deviceset.Set, held []deviceset.Held) Place {
	return Place{devices, devices.Hold(held), held}
}

// physical is a GPU with its partitions, or another device, as some requests find it.
type physical struct {
	gpu     bool
	product string
	units   []*deviceset.Unit
	devices []device
	// best is the closest match of its devices.
	best allocator.Match
}

// device is one of a physical device's, for one request.
type device struct {
	allocator.ExaminedDevice
	diagnosis.Model
	// unit is nil for one that is withdrawn, or that is not the place's own.
	unit *deviceset.Unit
}

func text(d *resourceapi.Device, attribute resourceapi.QualifiedName) string {
	return ptr.Deref(d.Attributes[attribute].StringValue, "")
}

// ModelOf says what a device is.
func ModelOf(d allocator.ExaminedDevice) diagnosis.Model {
	m := diagnosis.Model{Type: diagnosis.OtherDevice}
	switch text(d.Spec, devicemodel.AttributeType) {
	case devicemodel.TypeGPU, devicemodel.TypeVFIO:
		m.Type = diagnosis.GPU
		m.MIGCapable = ptr.Deref(d.Spec.Attributes[devicemodel.AttributeMIGCapable].BoolValue, false)
	case devicemodel.TypeMIG:
		m.Type, m.Profile = diagnosis.Partition, text(d.Spec, devicemodel.AttributeProfile)
	default:
		return m
	}
	_, memory := deviceset.MemoryOf(d.ID.Driver.String(), d.Spec)
	m.Product, m.Memory = text(d.Spec, devicemodel.AttributeProductName), memory.Value.Value()
	m.Shareable, m.Replicas = ptr.Deref(d.Spec.AllowMultipleAllocations, false), deviceset.ReplicasOf(d.Spec) > 0
	return m
}

// physicals groups the devices of examinations, in the order of publishing.
func (p Place) physicals(examinations []allocator.Examination) []*physical {
	type identity struct {
		uuid string
		unit *deviceset.Unit
		id   schedulerapi.DeviceID
	}
	var all []*physical
	found := map[identity]*physical{}
	for _, e := range examinations {
		for _, examined := range e.Devices {
			d := device{examined, ModelOf(examined), p.Devices.ByDevice[examined.ID]}
			key := identity{id: d.ID}
			if uuid := cmp.Or(text(d.Spec, devicemodel.AttributeParentUUID), text(d.Spec, devicemodel.AttributeUUID)); uuid != "" && d.Type != diagnosis.OtherDevice {
				key = identity{uuid: uuid}
			} else if d.unit != nil {
				key = identity{unit: d.unit}
			}
			if found[key] == nil {
				found[key] = &physical{gpu: d.Type != diagnosis.OtherDevice, product: d.Product}
				all = append(all, found[key])
			}
			found[key].add(d)
		}
	}
	return all
}

func (g *physical) add(d device) {
	g.devices, g.best = append(g.devices, d), max(g.best, d.Match)
	if d.unit != nil && !slices.Contains(g.units, d.unit) {
		g.units = append(g.units, d.unit)
	}
}

// MayLackPartitions says whether partitions that are withdrawn could matter to a request: a GPU is in
// use, and the request is not for that GPU as a whole.
func (p Place) MayLackPartitions(e allocator.Examination) bool {
	return slices.ContainsFunc(e.Devices, func(d allocator.ExaminedDevice) bool {
		return d.Match < allocator.TooSmall && len(p.Held[p.Devices.ByDevice[d.ID]]) > 0 && text(d.Spec, devicemodel.AttributeType) != ""
	}) && !slices.ContainsFunc(e.Devices, func(d allocator.ExaminedDevice) bool {
		return d.Match >= allocator.TooSmall && text(d.Spec, devicemodel.AttributeType) != devicemodel.TypeMIG
	})
}

// Of counts the GPUs as some requests find them, or else the other devices of their classes, if
// there are any.
func (p Place) Of(examinations []allocator.Examination) (diagnosis.Cause, *diagnosis.Devices) {
	all := p.physicals(examinations)
	found := &diagnosis.Devices{Type: diagnosis.GPU, States: map[diagnosis.State]int{}}
	ofClass := func(gpu bool) func(*physical) bool {
		return func(g *physical) bool { return g.gpu == gpu && g.best > allocator.OtherClass }
	}
	counts := func(g *physical) bool { return g.gpu }
	if slices.ContainsFunc(all, ofClass(false)) && !slices.ContainsFunc(all, ofClass(true)) {
		found.Type, counts = diagnosis.OtherDevice, ofClass(false)
	}
	cause := diagnosis.NoDevices
	for _, g := range all {
		if !counts(g) {
			continue
		}
		state := p.count(g, found)
		found.States[state]++
		if state.Suits() {
			cause = diagnosis.InUse
		} else if cause == diagnosis.NoDevices {
			cause = diagnosis.NoMatch
		}
	}
	slices.Sort(found.Products)
	found.Products = slices.Compact(found.Products)
	return cause, found
}

// count adds what a physical device contributes, and returns its state.
func (p Place) count(g *physical, to *diagnosis.Devices) diagnosis.State {
	if g.best == allocator.TooSmall {
		to.Left.Share = max(to.Left.Share, p.shareLeft(g))
	}
	if g.best < allocator.Matches {
		if g.product != "" {
			to.Products = append(to.Products, g.product)
		}
		for _, d := range g.devices {
			if d.Match == g.best {
				to.Memory = max(to.Memory, d.Memory)
			}
			if d.Type == diagnosis.GPU && d.Replicas {
				to.Replicas = true
				to.Renamed = to.Renamed || text(d.Spec, devicemodel.AttributeExtendedResource) == devicemodel.ResourceSharedGPU
				to.ReplicasOnMIG = to.ReplicasOnMIG || ptr.Deref(d.Spec.Attributes[devicemodel.AttributeMIGCapable].BoolValue, false)
			}
		}
		return g.mismatch()
	}
	if taint := g.taint(); taint != nil {
		state := stateOfTaint(taint, g.devices[0].ID.Driver.String())
		if state == diagnosis.Fenced && taint.Value == devicemodel.TaintValueHeld {
			to.WithoutClaim++
		}
		if reason := deviceset.NotReadyReason(g.devices[0].ID.Driver.String(), *taint); reason != "" {
			to.NotReady = slices.Compact(slices.Sorted(slices.Values(append(to.NotReady, string(reason)))))
		}
		if state == diagnosis.OtherTaint {
			to.Taint = cmp.Or(to.Taint, strings.TrimSuffix(taint.Key+"="+taint.Value, "="))
		}
		return state
	}
	if !g.gpu {
		return g.availability()
	}
	state := p.use(g)
	to.Left.Share, to.Left.Partition = max(to.Left.Share, p.shareLeft(g)), to.Left.Partition.Or(p.partitionLeft(g))
	if state == diagnosis.Shared || state == diagnosis.Partitioned {
		to.Left.GPUs += p.unused(g)
	}
	return state
}

// mismatch is the state of a device that would never do.
func (g *physical) mismatch() diagnosis.State {
	has := func(t diagnosis.DeviceType) bool {
		return slices.ContainsFunc(g.devices, func(d device) bool { return d.Type == t })
	}
	switch {
	case g.best == allocator.TooSmall:
		return diagnosis.TooSmall
	case g.best == allocator.SelectorError:
		return diagnosis.SelectorFails
	case g.best == allocator.NotSelected:
		return diagnosis.NotSelected
	case !has(diagnosis.GPU):
		return diagnosis.OnlyPartitions
	case !has(diagnosis.Partition):
		return diagnosis.OnlyWhole
	}
	return diagnosis.OtherClass
}

// taint is what keeps requests from all published devices that match, nil if nothing does. If all that
// match are withdrawn, it is what keeps them from the others.
func (g *physical) taint() (first *resourceapi.DeviceTaint) {
	published := func(d device) bool { return d.unit != nil || !g.gpu }
	some := slices.ContainsFunc(g.devices, func(d device) bool { return published(d) && d.Match == allocator.Matches })
	for _, d := range g.devices {
		if !published(d) || some && d.Match != allocator.Matches {
			continue
		}
		if d.Taint == nil {
			return nil
		}
		first = cmp.Or(first, d.Taint)
	}
	return first
}

// stateOfTaint knows the taints that the driver sets, whose keys begin with its name.
func stateOfTaint(taint *resourceapi.DeviceTaint, driver string) diagnosis.State {
	switch deviceset.NotReadyReason(driver, *taint) {
	case fleet.NVMLNotAnswering:
		return diagnosis.NotAnswering
	case fleet.PartitionsRefused:
		return diagnosis.PartitionsRefused
	}

	switch strings.TrimPrefix(taint.Key, driver+"/") {
	case devicemodel.TaintHealth, devicemodel.TaintMissing:
		return diagnosis.Unhealthy
	case devicemodel.TaintDevicePlugin:
		return diagnosis.Fenced
	case devicemodel.TaintNotReady, devicemodel.TaintDriverChanging:
		return diagnosis.NotReady
	case devicemodel.TaintCordoned:
		return diagnosis.BeingEmptied
	case devicemodel.TaintOutOfService:
		return diagnosis.OutOfService
	}
	return diagnosis.OtherTaint
}

// availability is the state of a device of which nothing else is known.
func (g *physical) availability() diagnosis.State {
	if slices.ContainsFunc(g.devices, func(d device) bool { return d.Available }) {
		return diagnosis.Free
	}
	return diagnosis.HeldWhole
}
