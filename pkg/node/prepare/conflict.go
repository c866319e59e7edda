package prepare

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// othersOf returns the records of all claims but one.
func othersOf(records []*Record, uid types.UID) []*Record {
	return slices.DeleteFunc(slices.Clone(records), func(r *Record) bool { return r.Claim.UID == uid })
}

// seenBy names a claim in a refusal of another one, which that claim's whole namespace can read.
func (c ClaimRef) seenBy(other ClaimRef) string {
	if c.Namespace != other.Namespace {
		return "a claim of another namespace"
	}
	return "claim " + c.String()
}

// neighborsOf returns the claims on the GPUs of some devices, for the log.
func neighborsOf(others []*Record, devices []Device) (names []string) {
	for _, r := range others {
		if slices.ContainsFunc(r.Devices, func(d Device) bool { return slices.Contains(gpus(devices), d.GPU) }) {
			names = append(names, r.Claim.String())
		}
	}
	return names
}

// excludes says whether two different devices of one GPU cannot be held at once.
func (d Device) excludes(e Device) bool {
	return d.Placement == nil || e.Placement == nil || d.Placement.onGPU().Overlaps(e.Placement.onGPU())
}

// exclusiveOf says whether a claim got all of a device with that much memory, although the scheduler
// may see room for the other. That happens when an administrator changes the device's replicas: before
// and after, all of it is measured by different capacities.
func (d Device) exclusiveOf(other Device, memory int64) bool {
	if d.Replicas == 0 {
		return other.Replicas > 0 && memory > 0 && d.ShareBytes() >= memory
	}
	return d.amount(devicemodel.CapacityShares) >= int64(d.Replicas)
}

// conflict is the last line of defence against double use: it fails if the claim
// wants what another claim holds, was given something twice, or if the shares of a device
// would add up to more than the device has. Devices with admin access hold nothing. A
// whole GPU and a partition of it exclude each other, as do partitions that share a
// memory slice.
func conflict(others []*Record, ref ClaimRef, devices []Device) error {
	type holding struct {
		Device
		claim ClaimRef
	}
	onGPU := map[string][]holding{}
	for _, r := range others {
		for _, d := range r.Devices {
			if !d.AdminAccess {
				onGPU[d.GPU] = append(onGPU[d.GPU], holding{d, r.Claim})
			}
		}
	}
	for _, d := range devices {
		if d.AdminAccess {
			continue
		}
		used, memory := map[string]resource.Quantity{}, d.planned.target.MemoryBytes
		var holders []string
		for _, h := range onGPU[d.GPU] {
			whole := h.ShareID == nil || d.ShareID == nil || *h.ShareID == *d.ShareID
			switch {
			case h.Device.Device != d.Device:
				if h.Device.excludes(d) {
					return fmt.Errorf("device %s overlaps %s, which %s has; it is free once that claim's last pod has ended", d.Device, h.Device.Device, h.claim.seenBy(ref))
				}
				continue
			case whole && h.claim.UID == ref.UID:
				return Reschedule(fmt.Errorf("the claim was allocated device %s twice; delete the pod so that it is scheduled again", d.Device))
			case whole, h.exclusiveOf(d, memory), d.exclusiveOf(h.Device, memory):
				return fmt.Errorf("device %s is in use by %s; it is free once that claim's last pod has ended", d.Device, h.claim.seenBy(ref))
			}
			if err := add(used, h.Consumed); err != nil {
				return fmt.Errorf("%s: %w", h.claim.seenBy(ref), err)
			}
			if h.claim.UID != ref.UID {
				holders = append(holders, strings.TrimPrefix(h.claim.seenBy(ref), "claim "))
			}
		}
		if err := add(used, d.Consumed); err != nil {
			return err
		}
		// Turns only order the pods, so two claims with the same turn do each other no harm.
		for _, name := range slices.Sorted(maps.Keys(devicemodel.WithoutTurn(used))) {
			total, known := d.planned.target.API.Capacity[resourceapi.QualifiedName(name)]
			if sum := used[name]; known && sum.Cmp(total.Value) > 0 {
				return fmt.Errorf("device %s has %s of %s, but with this claim %s would be in use; other claims that hold it: %s", d.Device, total.Value.String(), name, sum.String(), cmp.Or(strings.Join(holders, ", "), "none"))
			}
		}
		// A device that the claim has twice counts twice.
		onGPU[d.GPU] = append(onGPU[d.GPU], holding{d, ref})
	}
	return nil
}

func add(sum map[string]resource.Quantity, consumed map[string]string) error {
	for name, value := range consumed {
		q, err := resource.ParseQuantity(value)
		if err != nil {
			return fmt.Errorf("consumed %s %q: %w", name, value, err)
		}
		total := sum[name]
		total.Add(q)
		sum[name] = total
	}
	return nil
}

// incompatible fails if two claims, or two requests of this one, ask a GPU for different time
// slices: a GPU has only one.
func incompatible(others []*Record, ref ClaimRef, devices []Device) error {
	for i, d := range devices {
		differs := func(o Device) bool {
			return o.GPU == d.GPU && o.TimeSlice != "" && d.TimeSlice != "" && o.TimeSlice != d.TimeSlice
		}
		for _, r := range others {
			if j := slices.IndexFunc(r.Devices, differs); j >= 0 {
				return fmt.Errorf("request %s asks GPU %s for the time slice %s, but %s, which is on the same GPU, for %s; ask for the same, or for a GPU of your own", d.Request, d.GPU, d.TimeSlice, r.Claim.seenBy(ref), r.Devices[j].TimeSlice)
			}
		}
		if j := slices.IndexFunc(devices[:i], differs); j >= 0 {
			return fmt.Errorf("requests %s and %s ask the same GPU %s for the time slices %s and %s; ask for the same", devices[j].Request, d.Request, d.GPU, devices[j].TimeSlice, d.TimeSlice)
		}
	}
	return nil
}
