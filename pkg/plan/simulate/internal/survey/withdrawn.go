package survey

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
)

// Withdrawn returns templates with one partition of each profile that a GPU has in its full slices, but
// does not publish at any placement. They consume no counters: they only show what requests would select.
func Withdrawn(published *deviceset.Set, full []*resourceapi.ResourceSlice) (templates []allocator.Template) {
	type kind struct{ gpu, profile string }
	kindOf := func(d *resourceapi.Device) kind {
		return kind{text(d, devicemodel.AttributeParentUUID), text(d, devicemodel.AttributeProfile)}
	}
	seen := map[kind]bool{{}: true}
	for _, u := range published.Units {
		for _, d := range u.Devices {
			seen[kindOf(d)] = true
		}
	}
	for _, slice := range full {
		spec := &slice.Spec
		for _, d := range spec.Devices {
			if seen[kindOf(&d)] || published.ByDevice[schedulerapi.MakeDeviceID(spec.Driver, spec.Pool.Name, d.Name)] != nil {
				continue
			}
			seen[kindOf(&d)], d.ConsumesCounters = true, nil
			i := slices.IndexFunc(templates, func(t allocator.Template) bool { return t.Driver == spec.Driver })
			if i < 0 {
				i, templates = len(templates), append(templates, allocator.Template{Driver: spec.Driver, Slices: make([]allocator.TemplateSlice, 1)})
			}
			templates[i].Slices[0].Devices = append(templates[i].Slices[0].Devices, d)
		}
	}
	return templates
}
