package ledger

import (
	"context"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/internal/deviceset"
)

// maxRequests is how many of a pod's requests count. A pod may have thousands.
const maxRequests = 64

// Wants are the requests of a pod's claims, on any node. Requests for admin access, and those that a
// device outside the node may serve, are left out.
type Wants struct {
	requests []*request
	// Key is equal for equal wants.
	Key string
}

type request struct {
	alternatives []alternative
}

type alternative struct {
	*ask
	constraints []*Constraint
}

// Constraint is a claim's matchAttribute or distinctAttribute.
type Constraint struct {
	Attribute resourceapi.FullyQualifiedName
	Distinct  bool
}

// ask is what a request or a subrequest asks for. Equal ones are one.
type ask struct {
	api resourceapi.DeviceSubRequest
	// alone is the request that has only this alternative, and no constraint.
	alone *request
	// personal says that its selectors may tell devices of one kind apart, and outside that a device
	// of a pool that belongs to no node suits it.
	personal, outside bool
	// fails says that a selector has failed on a device.
	fails bool
	// shapes has nil for a kind that does not suit.
	shapes map[*kind]*shape
}

// shape is what a request takes of a device's own stocks.
type shape struct {
	own    []Take
	volume float64
}

// Wants reads claims. The error is the context's, or says why no node can serve them.
func (b *Book) Wants(ctx context.Context, claims []*resourceapi.ResourceClaim) (*Wants, error) {
	w := &Wants{}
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
func (b *Book) request(ctx context.Context, claim *resourceapi.DeviceClaim, index int, constraints []*Constraint) (*request, error) {
	api := &claim.Requests[index]
	choices := deviceset.Alternatives(api)
	if len(choices) == 0 || api.Exactly != nil && ptr.Deref(api.Exactly.AdminAccess, false) {
		return nil, nil
	}
	r := &request{}
	for _, choice := range choices {
		a, err := b.ask(ctx, choice)
		if err != nil || a.outside {
			return nil, err
		}
		one := alternative{ask: a}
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

func (b *Book) ask(ctx context.Context, api resourceapi.DeviceSubRequest) (*ask, error) {
	api.Name = ""
	key, err := api.Marshal()
	if err != nil {
		return nil, err
	}
	if known := b.asks[string(key)]; known != nil {
		return known, nil
	}
	if _, err := b.trial.Offer(ctx, &api, "", &resourceapi.Device{}); err != nil {
		return nil, err
	}
	a := &ask{api: api, shapes: map[*kind]*shape{}}
	a.alone = &request{alternatives: []alternative{{ask: a}}}
	a.personal = slices.ContainsFunc(slices.Concat(b.trial.ClassSelectors(api.DeviceClassName), api.Selectors), func(s resourceapi.DeviceSelector) bool {
		return s.CEL != nil && readsIdentity(s.CEL.Expression)
	})
	if b.shared == nil {
		b.shared = b.newLayout(b.trial.SharedSlices(), nil)
	}
	for i := 0; i < len(b.shared.devices) && !a.outside; i++ {
		s, err := b.shapeOf(ctx, a, b.shared.devices[i].kind)
		if err != nil {
			return nil, err
		}
		a.outside = s != nil || a.personal
	}
	b.asks[string(key)] = a
	return a, nil
}

// shapeOf returns nil for a kind that does not suit.
func (b *Book) shapeOf(ctx context.Context, a *ask, k *kind) (s *shape, err error) {
	s, known := a.shapes[k]
	if !known {
		if s, err = b.judge(ctx, a, k, k.sample); err != nil {
			return nil, err
		}
		a.shapes[k] = s
	}
	return s, nil
}

func (b *Book) judge(ctx context.Context, a *ask, k *kind, d *resourceapi.Device) (*shape, error) {
	if d == nil {
		return nil, nil
	}
	offer, err := b.trial.Offer(ctx, &a.api, k.driver, d)
	if a.fails = a.fails || offer.Fails; err != nil || !offer.Suits {
		return nil, err
	}
	s := &shape{own: []Take{{Amount: 1}}, volume: k.volume}
	if k.shared {
		s.own, s.volume = k.share(offer.Consumed)
	}
	return s, nil
}

// Fails says whether a selector has failed on a device of a node that was asked for its requests.
func (w *Wants) Fails() bool {
	return w.has(func(a *ask) bool { return a.fails })
}

// Personal says whether selectors must be evaluated on each device of each node, which is slow.
func (w *Wants) Personal() bool {
	return w.has(func(a *ask) bool { return a.personal })
}

func (w *Wants) has(test func(*ask) bool) bool {
	return slices.ContainsFunc(w.requests, func(r *request) bool {
		return slices.ContainsFunc(r.alternatives, func(a alternative) bool { return test(a.ask) })
	})
}
