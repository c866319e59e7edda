package prepare

import (
	"slices"

	"apportion.dev/apportion/pkg/node/cdi"
)

// A record without MPSByRequest has more CDI devices, whose order gives a container with all of the
// claim its sum on containerd. The kubelet keeps their names for as long as the claim's pods live,
// so such a claim keeps them too.
const (
	mpsFirst = "mps-first"
	mpsLast  = "mps-last"
)

// mpsDevices are the indices of the first and the last device with MPS. ordered is false unless the
// record is of that kind, and they belong to different requests on one GPU.
func (r *Record) mpsDevices() (first, last int, ordered bool) {
	first = slices.IndexFunc(r.Devices, Device.hasMPS)
	for i, d := range r.Devices {
		if !d.hasMPS() {
			continue
		}
		if d.GPU != r.Devices[first].GPU {
			return first, i, false
		}
		last = i
	}
	return first, last, !r.MPSByRequest && first >= 0 && r.Devices[first].Request != r.Devices[last].Request
}

func (p *Preparer) orderedSpecDevices(r *Record) []cdi.Device {
	first, last, ordered := r.mpsDevices()
	if !ordered {
		return nil
	}
	device := func(name string, devices []Device) cdi.Device {
		return cdi.Device{Name: cdi.DeviceName(r.Claim.UID, name, nil), Edits: p.mpsEdits(r, r.Devices[first].GPU, devices)}
	}
	return []cdi.Device{device(mpsFirst, r.ofRequest(r.Devices[first].Request)), device(mpsLast, r.ofRequest(r.Devices[last].Request)), device(mpsAll, r.Devices)}
}

// CDIDevices returns, in order, the CDI devices for containers that use the request of the record's
// device at index. See also [Preparer.WholeClaimDevice].
func (p *Preparer) CDIDevices(r *Record, index int) []string {
	devices := []string{r.Devices[index].CDIDevice}
	name := func(device string) string { return p.Specs.QualifiedName(cdi.DeviceName(r.Claim.UID, device, nil)) }
	first, last, ordered := r.mpsDevices()
	switch {
	case ordered && index == first:
		return append(devices, name(mpsLast), name(mpsFirst))
	case ordered && index == last:
		return append(devices, name(mpsAll), name(mpsLast))
	}
	return devices
}
