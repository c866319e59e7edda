package solver

import (
	"context"
	"slices"

	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
)

// outcome is the result of checking a device for an alternative. The values are in the order in
// which reasons list them.
type outcome uint8

const (
	accepted outcome = iota
	unselected
	unreached // by the node
	unfit     // too small
	// tainted devices would be accepted except for a taint. A request for all devices waits for
	// them.
	tainted
	// The following outcomes depend on what is taken.
	inUse
	usedUp    // its capacity
	overdrawn // its counters
	constrainedOut
	// The outcomes from here on make the allocation fail when the search gets there.
	selectFails
	reachFails
	capacityFails
)

func (o outcome) fails() bool { return o >= selectFails }

// matches are the results of a filter for all devices of a pool.
type matches struct {
	outcomes []outcome
	verdicts []*fit.Verdict
	// exact are the devices, in order, that a request for a count has to look at: those accepted
	// and those that fail. all are the devices that a request for all devices wants.
	exact, all []int32
	// fails is the first device that fails, -1 if there is none.
	fails int32
}

// match returns the results of a filter for a pool's devices. If the context ends first, no device
// matches and the search is interrupted.
func (s *search) match(p *pool, f *fit.Filter) *matches {
	return p.ready().matches.get(f, func() (*matches, bool) {
		m, err := matchesOf(s.ctx, f, p)
		if err != nil {
			s.interrupted = err
			n := len(p.devices)
			m = &matches{outcomes: slices.Repeat([]outcome{unfit}, n), verdicts: slices.Repeat([]*fit.Verdict{{RejectedBy: -1}}, n), fails: -1}
		}
		return m, err == nil
	})
}

func matchesOf(ctx context.Context, f *fit.Filter, p *pool) (*matches, error) {
	m := &matches{
		outcomes: make([]outcome, len(p.devices)),
		verdicts: make([]*fit.Verdict, len(p.devices)),
		fails:    -1,
	}
	for i := range p.devices {
		d := &p.devices[i]
		v, err := f.Judge(ctx, d.content)
		if err != nil {
			return nil, err
		}
		o := outcomeOf(f, d, v)
		m.verdicts[i], m.outcomes[i] = v, o
		switch {
		case o.fails():
			m.exact = append(m.exact, int32(i))
			if m.fails < 0 {
				m.fails = int32(i)
			}
		case o == accepted:
			m.exact = append(m.exact, int32(i))
			m.all = append(m.all, int32(i))
		case o == tainted:
			m.all = append(m.all, int32(i))
		}
	}
	return m, nil
}

func outcomeOf(f *fit.Filter, d *Device, v *fit.Verdict) outcome {
	switch {
	case v.SelectErr != nil:
		return selectFails
	case v.RejectedBy >= 0:
		return unselected
	case d.reach.err != nil:
		return reachFails
	case !d.reach.reached:
		return unreached
	case v.CapacityErr != nil:
		return capacityFails
	case !v.Fits:
		return unfit
	}
	if ok, _ := f.Tolerates(d.spec.Taints); !ok {
		return tainted
	}
	return accepted
}

// SelectorFails says whether a selector of the claims fails on any device. The error is the context's.
func SelectorFails(ctx context.Context, pools Pools, claims *Claims) (bool, error) {
	s := &search{ctx: ctx}
	for a := range claims.alternatives() {
		for _, p := range pools.pools {
			if m := s.match(p, a.filter); s.interrupted != nil || slices.Contains(m.outcomes, selectFails) {
				return s.interrupted == nil, s.interrupted
			}
		}
	}
	return false, nil
}
