package demand

import (
	"context"
	"slices"
	"strings"
	"sync"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/dynamic-resource-allocation/cel"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/simulate/internal/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
)

// Estimator computes demands. It ignores which devices are already taken.
type Estimator struct {
	claims  *podclaims.Index
	classes map[string]*resourceapi.DeviceClass
	// offers are the devices of instance types, and network are the cluster's devices that are not
	// bound to one node.
	offers    map[*deviceset.Set][]offer
	network   []offer
	selectors *cel.Cache
	matched   map[matchKey]bool
}

// offer is a device with the fractions of its node's totals that it takes.
type offer struct {
	driver string
	device *resourceapi.Device
	parts  func() Demand
}

type matchKey struct {
	expression string
	device     *resourceapi.Device
}

// NewEstimator returns an estimator for a cluster, whose network devices belong to no single node.
func NewEstimator(claims *podclaims.Index, classes []*resourceapi.DeviceClass, network *deviceset.Set) *Estimator {
	e := &Estimator{
		claims: claims, classes: map[string]*resourceapi.DeviceClass{}, offers: map[*deviceset.Set][]offer{}, network: offersOf(network),
		selectors: cel.NewCache(100, cel.Features{EnableConsumableCapacity: true}), matched: map[matchKey]bool{},
	}
	for _, class := range classes {
		e.classes[class.Name] = class
	}
	return e
}

// offersOf reads all devices of one node.
func offersOf(s *deviceset.Set) []offer {
	totals := Demand{}
	for _, u := range s.Units {
		totals.Add(ofCounters(u.Driver, u.Counters), 1)
		totals["devices of "+u.Driver]++
	}
	var offers []offer
	for _, u := range s.Units {
		for _, device := range u.Devices {
			offers = append(offers, offer{driver: u.Driver, device: device, parts: sync.OnceValue(func() Demand { return partsOf(u, device, totals) })})
		}
	}
	return offers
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

// shareOf is the minimum fraction of a device that an allocation takes. For a device that can be
// shared, it is the fraction of its memory that is requested, or else the policy's default. Replicas
// may take no memory, so there it is the fraction of the shares.
func shareOf(o offer, asked *resourceapi.CapacityRequirements) float64 {
	if o.device.AllowMultipleAllocations == nil || !*o.device.AllowMultipleAllocations {
		return 1
	}
	name, capacity := deviceset.MemoryOf(o.driver, o.device)
	if deviceset.ReplicasOf(o.device) > 0 {
		name, capacity = devicemodel.CapacityShares, o.device.Capacity[devicemodel.CapacityShares]
	}
	amount := capacity.Value
	if policy := capacity.RequestPolicy; policy != nil {
		amount = resource.Quantity{}
		if policy.Default != nil {
			amount = *policy.Default
		}
	}
	if asked != nil {
		if wanted, does := asked.Requests[name]; does {
			amount = wanted
		}
	}
	return min(1, noderesources.Ratio(amount, capacity.Value))
}

// ofClaim is a claim's minimum demand on a node of an instance type, nil if the claim cannot be
// satisfied there.
func (e *Estimator) ofClaim(ctx context.Context, claim *resourceapi.ResourceClaim, node *deviceset.Set) Demand {
	sum := Demand{}
	for _, request := range claim.Spec.Devices.Requests {
		alternatives := request.FirstAvailable
		if exactly := request.Exactly; exactly != nil {
			if exactly.AdminAccess != nil && *exactly.AdminAccess {
				continue
			}
			alternatives = []resourceapi.DeviceSubRequest{{
				DeviceClassName: exactly.DeviceClassName, Selectors: exactly.Selectors,
				AllocationMode: exactly.AllocationMode, Count: exactly.Count, Capacity: exactly.Capacity,
			}}
		}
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
	if slices.ContainsFunc(e.network, func(o offer) bool { return e.matches(ctx, r, o) }) {
		return Demand{} // It may take nothing from the node.
	}
	all, found := Demand{}, Demand(nil)
	for _, o := range e.offers[node] {
		if e.matches(ctx, r, o) {
			d := Demand{}
			d.Add(o.parts(), shareOf(o, r.Capacity))
			all.Add(d, 1)
			found = Min(found, d)
		}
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

// matches says whether the selectors of a class and of a request select a device. If that cannot be
// determined, the device counts as selected, which can only lower a demand.
func (e *Estimator) matches(ctx context.Context, r *resourceapi.DeviceSubRequest, o offer) bool {
	selectors := r.Selectors
	if class := e.classes[r.DeviceClassName]; class != nil {
		selectors = slices.Concat(class.Spec.Selectors, selectors)
	}
	return !slices.ContainsFunc(selectors, func(s resourceapi.DeviceSelector) bool {
		return s.CEL != nil && !e.selects(ctx, s.CEL.Expression, o)
	})
}

func (e *Estimator) selects(ctx context.Context, expression string, o offer) bool {
	key := matchKey{expression, o.device}
	if known, is := e.matched[key]; is {
		return known
	}
	if ctx.Err() != nil {
		return true
	}
	result := true
	if program := e.selectors.GetOrCompile(expression); program.Error == nil {
		matches, _, err := program.DeviceMatches(ctx, cel.Device{
			Driver: o.driver, AllowMultipleAllocations: o.device.AllowMultipleAllocations, Attributes: o.device.Attributes, Capacity: o.device.Capacity,
		})
		result = err != nil || matches
	}
	if ctx.Err() != nil {
		return true // The evaluation was cut short.
	}
	e.matched[key] = result
	return result
}

// OfClaims is the minimum demand of a pod's claims on a node. Pods that share a claim split it evenly.
func (e *Estimator) OfClaims(ctx context.Context, claims []*resourceapi.ResourceClaim, node *deviceset.Set) Demand {
	if e.offers[node] == nil {
		e.offers[node] = offersOf(node)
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
