package snapshot

import (
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
)

// Hardware is the devices of all instance types that share one list of templates.
type Hardware struct {
	Templates []allocator.Template
	Devices   *deviceset.Set
	Memory    float64
}

// NewNodeHostname stands for the name that a new node will have. It is neither a valid label value
// nor a valid name, so no selector can ask for it.
const NewNodeHostname = "(new node)"

// HardwareWith returns the same hardware for the same list of templates, as the allocator remembers
// templates by their address.
func (s *Snapshot) HardwareWith(templates []allocator.Template) *Hardware {
	key := hardwareKey{length: len(templates)}
	if key.length > 0 {
		key.first = &templates[0]
	}
	if s.hardware[key] == nil {
		h := &Hardware{Templates: taintTemplates(templates, s.Input.TaintRules)}
		h.Devices = deviceset.New(slicesOf(h.Templates))
		h.Memory = h.Devices.Memory()
		s.hardware[key] = h
	}
	return s.hardware[key]
}

type hardwareKey struct {
	first  *allocator.Template
	length int
}

// slicesOf returns the slices that templates promise.
func slicesOf(templates []allocator.Template) []deviceset.Slice {
	var all []deviceset.Slice
	for _, template := range templates {
		for _, slice := range template.Slices {
			all = append(all, deviceset.Slice{Driver: template.Driver, Pool: template.Pool, Devices: slice.Devices, Counters: slice.SharedCounters})
		}
	}
	return all
}
