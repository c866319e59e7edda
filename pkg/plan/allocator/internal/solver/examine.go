package solver

import (
	"cmp"
	"context"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"
)

// Examination says what a request, or one of its alternatives, could get if it were the only one.
type Examination struct {
	// Claim is the claim's name, and Request "request" or "request/subrequest".
	Claim, Request string
	// Wanted is how many devices it needs, at least 1. It gets at most Possible.
	Wanted, Possible int
	// Constraint is the attribute of the constraint that keeps Possible down, if one does.
	Constraint resourceapi.FullyQualifiedName
	// Incomplete says that a pool lacks slices, so that its devices do not count.
	Incomplete bool
	// Devices are all that the node reaches.
	Devices []ExaminedDevice
}

// ExaminedDevice is how a device relates to a request.
type ExaminedDevice struct {
	ID schedulerapi.DeviceID
	// Spec must not be changed.
	Spec  *resourceapi.Device
	Match Match
	// Taint is the first that the request does not tolerate, nil if there is none.
	Taint *resourceapi.DeviceTaint
	// Available says that the request could have the device now.
	Available bool
}

// Match says how close a device comes to what a request asks for, whoever holds it. A greater value is closer.
type Match uint8

// The values of [Match].
const (
	// OtherClass is for a device that the request's DeviceClass does not select.
	OtherClass Match = iota
	// SelectorError is for one on which a selector of the request fails.
	SelectorError
	// NotSelected is for one that the request's own selectors reject.
	NotSelected
	// TooSmall is for one that cannot give the requested capacities even when it is empty.
	TooSmall
	// Matches is for one that would do.
	Matches
)

// Examine returns an Examination for each alternative of each request, in their order. The error is
// the context's, or one that [Solve] would also return.
func Examine(ctx context.Context, p Problem) ([]Examination, error) {
	s := new(search)
	s.begin(ctx, &p)
	if err := s.findAll(); err != nil {
		return nil, cmp.Or(s.interrupted, err)
	}
	s.prepare()
	var all []Examination
	for a := range s.claims.alternatives() {
		all = append(all, s.examination(a))
	}
	return all, s.interrupted
}

func (s *search) examination(a *alternative) Examination {
	e := Examination{Claim: s.claims.claims[a.request.claim].short, Request: a.name, Wanted: max(1, s.count(a))}
	var open []*candidate
	lacking := -1
	for i, p := range s.pools {
		m := s.match(p, a.filter)
		e.Incomplete = e.Incomplete || p.incomplete
		for d := range p.devices {
			c := s.candidate(m, ref{int32(i), int32(d)})
			if c.outcome == unreached || c.outcome == reachFails {
				continue
			}
			device := ExaminedDevice{ID: p.devices[d].ID, Spec: p.devices[d].spec, Match: matchOf(a, &c)}
			_, device.Taint = a.filter.Tolerates(device.Spec.Taints)
			switch why, ok := s.reject(a, &c); {
			case ok && !c.outcome.fails():
				device.Available, open = true, append(open, new(c))
			case why.because == constrainedOut && s.fits(&c):
				lacking = a.constraints[why.at]
			}
			e.Devices = append(e.Devices, device)
		}
	}
	e.Possible, e.Constraint = s.mostAtOnce(a, open)
	if e.Possible < e.Wanted && e.Constraint == "" && lacking >= 0 {
		e.Constraint = s.claims.constraints[lacking].name
	}
	return e
}

// mostAtOnce is how many of the open devices can be taken at once, with the constraint that decides it.
func (s *search) mostAtOnce(a *alternative, open []*candidate) (most int, because resourceapi.FullyQualifiedName) {
	most = s.countersAllow(open)
	enough := most >= s.count(a)
	for _, index := range a.constraints {
		if given := s.constraintAllows(index, open); given < most {
			most = given
			if enough {
				because = s.claims.constraints[index].name
			}
		}
	}
	return most, because
}

// constraintAllows bounds how many of some devices can be taken at once, by a constraint.
func (s *search) constraintAllows(index int, open []*candidate) int {
	constraint := s.claims.constraints[index]
	byValue := make(map[int32]int)
	most := 0
	for _, c := range open {
		for _, value := range s.members(s.valueOf(c.ref, constraint.attribute)) {
			byValue[value]++
			most = max(most, byValue[value])
		}
	}
	if constraint.distinct {
		return len(byValue)
	}
	return most
}

func matchOf(a *alternative, c *candidate) Match {
	switch by := c.verdict.RejectedBy; {
	case by >= 0 && by < a.filter.OfClass:
		return OtherClass
	case c.outcome == selectFails:
		return SelectorError
	case by >= 0:
		return NotSelected
	case !c.verdict.Fits:
		return TooSmall
	}
	return Matches
}
