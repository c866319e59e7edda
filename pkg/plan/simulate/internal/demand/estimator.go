package demand

import (
	"context"
	"iter"
	"slices"
	"strings"
	"sync"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
)

// Estimator computes demands. It ignores which devices are already taken.
type Estimator struct {
	claims *podclaims.Index
	alloc  *allocator.Allocator
	// offers are the devices of instance types, and network are the cluster's devices that are not
	// bound to one node.
	offers  map[*deviceset.Set]*offers
	network *offers
}

// offers are the devices of a node, and the same devices as the allocator has read them.
type offers struct {
	devices []offer
	read    []allocator.ReadDevice
}

// offer is a device with the fractions of its node's totals that it takes.
type offer struct {
	driver string
	device *resourceapi.Device
	parts  func() Demand
}

// NewEstimator returns an estimator for a cluster, whose network devices belong to no single node.
func NewEstimator(claims *podclaims.Index, alloc *allocator.Allocator, network *deviceset.Set) *Estimator {
	return &Estimator{claims: claims, alloc: alloc, offers: map[*deviceset.Set]*offers{}, network: offersOf(alloc, network)}
}

// offersOf reads all devices of one node.
func offersOf(alloc *allocator.Allocator, s *deviceset.Set) *offers {
	totals := Demand{}
	for _, u := range s.Units {
		totals.Add(ofCounters(u.Driver, u.Counters), 1)
		totals["devices of "+u.Driver]++
	}
	all := &offers{}
	for _, u := range s.Units {
		for _, device := range u.Devices {
			all.devices = append(all.devices, offer{driver: u.Driver, device: device, parts: sync.OnceValue(func() Demand { return partsOf(u, device, totals) })})
			all.read = append(all.read, alloc.Read(u.Driver, device))
		}
	}
	return all
}

// partsOf returns the fractions of its node's totals that a device takes.
func partsOf(u *deviceset.Unit, device *resourceapi.Device, totals Demand) Demand {
	takes, parts := Demand{}, Demand{}
	if len(u.Counters) > 0 {
		takes = ofCounters(u.Driver, device.ConsumesCounters[0].Counters)
	}
	takes["devices of "+u.Driver] = u.Size(device)
	for dimension, amount := range takes {
		if total := totals[dimension]; amount*total > 0 {
			parts[dimension] = amount / total
		}
	}
	return parts
}

// ofCounters sums up counters by their names without the numbers at the end.
func ofCounters(driver string, counters map[string]resourceapi.Counter) Demand {
	sums := Demand{}
	for name, counter := range counters {
		sums[strings.TrimRight(name, "0123456789-")+" of "+driver] += counter.Value.AsApproximateFloat64()
	}
	return sums
}

// ofClaim is a claim's minimum demand on a node of an instance type, nil if the claim cannot be
// satisfied there.
func (e *Estimator) ofClaim(ctx context.Context, claim *resourceapi.ResourceClaim, node *deviceset.Set) Demand {
	sum := Demand{}
	for _, request := range claim.Spec.Devices.Requests {
		if request.Exactly != nil && ptr.Deref(request.Exactly.AdminAccess, false) {
			continue
		}
		alternatives := deviceset.Alternatives(&request)
		var d Demand
		for i := range alternatives {
			if of := e.ofRequest(ctx, &alternatives[i], node); of != nil {
				d = Min(d, of)
			}
		}
		if d == nil {
			return nil
		}
		sum.Add(d, 1)
	}
	return sum
}

func (e *Estimator) ofRequest(ctx context.Context, r *resourceapi.DeviceSubRequest, node *deviceset.Set) Demand {
	for range e.suitable(ctx, r, e.network) {
		return Demand{} // It may take nothing from the node.
	}
	all, found := Demand{}, Demand(nil)
	for o, share := range e.suitable(ctx, r, e.offers[node]) {
		d := Demand{}
		d.Add(o.parts(), share)
		all.Add(d, 1)
		found = Min(found, d)
	}
	switch {
	case found == nil:
		return nil
	case r.AllocationMode == resourceapi.DeviceAllocationModeAll:
		return all
	}
	result := Demand{}
	result.Add(found, float64(r.Count))
	return result
}

// suitable yields the devices that a request may get, each with the fraction that it takes. If that
// cannot be determined, the device suits and nothing is taken, which can only lower a demand.
func (e *Estimator) suitable(ctx context.Context, r *resourceapi.DeviceSubRequest, of *offers) iter.Seq2[offer, float64] {
	return func(yield func(offer, float64) bool) {
		got, err := e.alloc.Offers(ctx, r, of.read)
		for i, o := range of.devices {
			share := 1.0
			switch {
			case err != nil || got[i].Fails:
				share = 0
			case !got[i].Suits:
				continue
			case ptr.Deref(o.device.AllowMultipleAllocations, false):
				name, capacity := deviceset.Divider(o.driver, o.device)
				share = min(1, deviceset.Ratio(got[i].Consumed[name], capacity.Value))
			}
			if !yield(o, share) {
				return
			}
		}
	}
}

// OfClaims is the minimum demand of a pod's claims on a node. Pods that share a claim split it evenly.
func (e *Estimator) OfClaims(ctx context.Context, claims []*resourceapi.ResourceClaim, node *deviceset.Set) Demand {
	if e.offers[node] == nil {
		e.offers[node] = offersOf(e.alloc, node)
	}
	sum := Demand{}
	for _, claim := range claims {
		if claim.Status.Allocation == nil {
			sum.Add(e.ofClaim(ctx, claim, node), 1/float64(max(1, e.claims.Users(claim))))
		}
	}
	return sum
}

// MayHold says whether a node might have devices for a pod's claims if nothing were held there.
func (e *Estimator) MayHold(ctx context.Context, claims []*resourceapi.ResourceClaim, node *deviceset.Set) bool {
	for _, part := range e.OfClaims(ctx, claims, node) {
		if part > 1+1e-6 {
			return false
		}
	}
	return !slices.ContainsFunc(claims, func(claim *resourceapi.ResourceClaim) bool {
		return claim.Status.Allocation == nil && e.ofClaim(ctx, claim, node) == nil
	})
}
