package ledger

import (
	"context"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/deviceset"
)

// maxRequests is how many of a pod's requests count. A pod may have thousands.
const maxRequests = 64

// PodRequests are the requests of a pod's claims, on any node. Requests for admin access, those that a device
// outside the node may serve, and those beyond maxRequests are left out. That is safe, as a pod with fewer
// requests fits wherever the real one does.
type PodRequests struct {
	requests []*request
	// Key is equal for equal requests.
	Key string
}

type request struct {
	alternatives []alternative
}

type alternative struct {
	*subrequest
	constraints []*Constraint
}

// Constraint is a claim's matchAttribute or distinctAttribute.
type Constraint struct {
	Attribute resourceapi.FullyQualifiedName
	Distinct  bool
}

// subrequest is a request or a subrequest, with what is known of the devices that suit it. Equal ones are one
// value, so a selector is evaluated once for all pods that have it.
type subrequest struct {
	api resourceapi.DeviceSubRequest
	// alone is the request that has only this alternative, and no constraint.
	alone *request
	// perDevice says that its selectors may tell devices of one type apart, and outside that a device
	// of a pool that belongs to no node suits it.
	perDevice, outside bool
	// fails says that a selector has failed on a device.
	fails bool
	// consumptions has nil for a type that does not suit.
	consumptions map[*deviceType]*consumption
}

// consumption is what a request takes of a device's own resources.
type consumption struct {
	own      []Usage
	fraction float64
}

// PodRequests reads claims. The error is the context's, or says why no node can serve them.
func (b *Reader) PodRequests(ctx context.Context, claims []*resourceapi.ResourceClaim) (*PodRequests, error) {
	w := &PodRequests{}
	for _, claim := range claims {
		constraints := make([]*Constraint, len(claim.Spec.Devices.Constraints))
		for i, c := range claim.Spec.Devices.Constraints {
			constraints[i] = &Constraint{ptr.Deref(c.MatchAttribute, ptr.Deref(c.DistinctAttribute, "")), c.MatchAttribute == nil}
		}
		for i := range claim.Spec.Devices.Requests {
			if len(w.requests) == maxRequests {
				return w, nil
			}
			r, err := b.request(ctx, &claim.Spec.Devices, i, constraints)
			if err != nil {
				return nil, fmt.Errorf("claim %s, request %s: %w", claim.Name, claim.Spec.Devices.Requests[i].Name, err)
			}
			if r != nil {
				w.requests, w.Key = append(w.requests, r), fmt.Sprintf("%s%p", w.Key, r)
			}
		}
	}
	return w, nil
}

// request returns nil for one that is left out.
func (b *Reader) request(ctx context.Context, claim *resourceapi.DeviceClaim, index int, constraints []*Constraint) (*request, error) {
	api := &claim.Requests[index]
	choices := deviceset.Alternatives(api)
	if len(choices) == 0 || api.Exactly != nil && ptr.Deref(api.Exactly.AdminAccess, false) {
		return nil, nil
	}
	r := &request{}
	for _, choice := range choices {
		a, err := b.subrequest(ctx, choice)
		if err != nil || a.outside {
			return nil, err
		}
		one := alternative{subrequest: a}
		for i, c := range claim.Constraints {
			if len(c.Requests) == 0 || slices.Contains(c.Requests, api.Name) || slices.Contains(c.Requests, api.Name+"/"+choice.Name) {
				one.constraints = append(one.constraints, constraints[i])
			}
		}
		r.alternatives = append(r.alternatives, one)
	}
	if only := r.alternatives[0]; len(r.alternatives) == 1 && len(only.constraints) == 0 {
		return only.alone, nil
	}
	return r, nil
}

func (b *Reader) subrequest(ctx context.Context, api resourceapi.DeviceSubRequest) (*subrequest, error) {
	api.Name = ""
	key, err := api.Marshal()
	if err != nil {
		return nil, err
	}
	if known := b.subrequests[string(key)]; known != nil {
		return known, nil
	}
	if _, err := b.trial.Offer(ctx, &api, "", &resourceapi.Device{}); err != nil {
		return nil, err
	}
	a := &subrequest{api: api, consumptions: map[*deviceType]*consumption{}}
	a.alone = &request{alternatives: []alternative{{subrequest: a}}}
	a.perDevice = slices.ContainsFunc(slices.Concat(b.trial.ClassSelectors(api.DeviceClassName), api.Selectors), func(s resourceapi.DeviceSelector) bool {
		return s.CEL != nil && readsIdentity(s.CEL.Expression)
	})
	if b.shared == nil {
		b.shared = b.newLayout(b.trial.SharedSlices(), nil)
	}
	for i := 0; i < len(b.shared.devices) && !a.outside; i++ {
		s, err := b.consumptionOf(ctx, a, b.shared.devices[i].deviceType)
		if err != nil {
			return nil, err
		}
		a.outside = s != nil || a.perDevice
	}
	b.subrequests[string(key)] = a
	return a, nil
}

// consumptionOf returns nil for a type that does not suit.
func (b *Reader) consumptionOf(ctx context.Context, a *subrequest, k *deviceType) (s *consumption, err error) {
	s, known := a.consumptions[k]
	if !known {
		if s, err = b.judge(ctx, a, k, k.sample); err != nil {
			return nil, err
		}
		a.consumptions[k] = s
	}
	return s, nil
}

func (b *Reader) judge(ctx context.Context, a *subrequest, k *deviceType, d *resourceapi.Device) (*consumption, error) {
	if d == nil {
		return nil, nil
	}
	offer, err := b.trial.Offer(ctx, &a.api, k.driver, d)
	if a.fails = a.fails || offer.Fails; err != nil || !offer.Suits {
		return nil, err
	}
	s := &consumption{own: []Usage{{Amount: 1}}, fraction: k.fraction}
	if k.shared {
		s.own, s.fraction = k.share(offer.Consumed)
	}
	return s, nil
}

// Fails says whether a selector has failed on a device of a node that was asked for its requests.
func (w *PodRequests) Fails() bool {
	return w.has(func(a *subrequest) bool { return a.fails })
}

// PerDevice says whether selectors must be evaluated on each device of each node, which is slow.
func (w *PodRequests) PerDevice() bool {
	return w.has(func(a *subrequest) bool { return a.perDevice })
}

func (w *PodRequests) has(test func(*subrequest) bool) bool {
	return slices.ContainsFunc(w.requests, func(r *request) bool {
		return slices.ContainsFunc(r.alternatives, func(a alternative) bool { return test(a.subrequest) })
	})
}
