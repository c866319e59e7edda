package typefile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/deviceattribute"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// driverDevices are what another driver publishes on each node of a type.
type driverDevices struct {
	Driver string `json:"driver"`
	allocator.TemplateSlice
}

func (e entry) checkLayout(t catalog.InstanceType, driver string) error {
	switch {
	case e.Topology != nil && t.PCIeRoots != nil:
		return errors.New("it has both topology and pcieRoots: remove pcieRoots")
	case e.Topology != nil && len(e.Topology) != t.GPUs:
		return fmt.Errorf("topology has %d entries: give it one for each of the %d GPUs", len(e.Topology), t.GPUs)
	}
	seen := map[string]bool{"": true, driver: true}
	for _, d := range e.Devices {
		if seen[d.Driver] || len(d.Devices) == 0 {
			return fmt.Errorf("devices of driver %q: name each driver other than %s once, with its devices", d.Driver, driver)
		}
		seen[d.Driver] = true
	}
	return nil
}

// withDevices adds the templates of other drivers, in the order in which kube-scheduler tries them.
func (e entry) withDevices(templates []allocator.Template) []allocator.Template {
	if len(e.Devices) == 0 {
		return templates // Types with the same GPUs go on sharing them.
	}
	templates = slices.Clone(templates)
	for _, d := range e.Devices {
		template := allocator.Template{Driver: d.Driver}
		if len(d.SharedCounters) > 0 {
			template.Slices = append(template.Slices, allocator.TemplateSlice{SharedCounters: d.SharedCounters})
		}
		for devices := range slices.Chunk(d.Devices, resourceapi.ResourceSliceMaxDevicesWithAdvancedFeatures) {
			template.Slices = append(template.Slices, allocator.TemplateSlice{Devices: devices})
		}
		templates = append(templates, template)
	}
	slices.SortStableFunc(templates, func(a, b allocator.Template) int { return cmp.Compare(a.Driver, b.Driver) })
	return templates
}

// FromNode returns a file of instance types with what a node shows of its type: where its GPUs are, and
// which devices other drivers publish there. driver is the name of the driver for the GPUs.
func FromNode(node *corev1.Node, published []*resourceapi.ResourceSlice, driver string) ([]byte, error) {
	e := entry{Name: node.Labels[corev1.LabelInstanceTypeStable]}
	if e.Name == "" {
		return nil, fmt.Errorf("it has no label %s: add one that names its type", corev1.LabelInstanceTypeStable)
	}
	own := slices.DeleteFunc(slices.Clone(published), func(s *resourceapi.ResourceSlice) bool { return ptr.Deref(s.Spec.NodeName, "") != node.Name })
	for _, pool := range deviceset.Pools(own) {
		spec := pool[0].Spec
		switch {
		case int64(len(pool)) != spec.Pool.ResourceSliceCount:
			return nil, fmt.Errorf("driver %s has published %d of its %d slices: try again when it is done", spec.Driver, len(pool), spec.Pool.ResourceSliceCount)
		case spec.Driver == driver:
			e.Topology = topologyOf(pool)
		case spec.Driver == computedomain.Driver: // It follows from the settings.
		default:
			e.addDevices(pool)
		}
	}
	if len(e.Topology) == 0 {
		return nil, fmt.Errorf("driver %s has published no GPUs there: name a node on which it runs", driver)
	}
	if known, err := catalog.Lookup(e.Name); err == nil && !known.Attached && known.GPUs != len(e.Topology) {
		return nil, fmt.Errorf("it publishes %d GPUs, and type %s has %d: name a node that has all of them", len(e.Topology), e.Name, known.GPUs)
	}
	slices.SortFunc(e.Devices, func(a, b driverDevices) int { return cmp.Compare(a.Driver, b.Driver) })
	return yaml.Marshal(map[string][]entry{"instanceTypes": {e}})
}

// topologyOf returns the locations of a pool's GPUs, in the order of their PCI addresses.
func topologyOf(pool []*resourceapi.ResourceSlice) (all []catalog.Location) {
	byAddress := map[string]catalog.Location{}
	for _, slice := range pool {
		for _, d := range slice.Spec.Devices {
			location := catalog.Location{PCIeRoot: ptr.Deref(d.Attributes[deviceattribute.StandardDeviceAttributePCIeRoot].StringValue, "")}
			if n := d.Attributes[deviceattribute.StandardDeviceAttributeNUMANode].IntValue; n != nil {
				location.NUMANode = new(int(*n))
			}
			byAddress[ptr.Deref(d.Attributes[deviceattribute.StandardDeviceAttributePCIBusID].StringValue, deviceset.GPUOf(d.Name))] = location
		}
	}
	for _, address := range slices.Sorted(maps.Keys(byAddress)) {
		all = append(all, byAddress[address])
	}
	return all
}

// addDevices adds those of a pool, without what belongs to its one node: taints, and the addresses of
// network cards.
func (e *entry) addDevices(pool []*resourceapi.ResourceSlice) {
	for _, slice := range pool {
		spec := slice.Spec.DeepCopy()
		for i := range spec.Devices {
			spec.Devices[i].Taints = nil
			maps.DeleteFunc(spec.Devices[i].Attributes, func(name resourceapi.QualifiedName, _ resourceapi.DeviceAttribute) bool {
				return slices.Contains([]string{"mac", "ipv4", "ipv6"}, path.Base(string(name)))
			})
		}
		if len(spec.Devices)+len(spec.SharedCounters) == 0 {
			continue
		}
		i := slices.IndexFunc(e.Devices, func(d driverDevices) bool { return d.Driver == spec.Driver })
		if i < 0 {
			i, e.Devices = len(e.Devices), append(e.Devices, driverDevices{Driver: spec.Driver})
		}
		to := &e.Devices[i]
		to.Devices, to.SharedCounters = append(to.Devices, spec.Devices...), append(to.SharedCounters, spec.SharedCounters...)
	}
}
