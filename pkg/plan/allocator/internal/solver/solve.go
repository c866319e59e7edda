package solver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// maxResults is how many devices a claim can hold.
const maxResults = resourceapi.AllocationResultsMaxSize

// searches keeps the memory of finished searches for later ones.
var searches = sync.Pool{New: func() any { return new(search) }}

// Solve finds devices for all claims of a problem. The error is either the context's or says
// what is wrong with the input, in cases where kube-scheduler also gives up with an error: for
// example, a selector that fails on a device that the search reached.
func Solve(ctx context.Context, p Problem) (Solution, error) {
	if p.Claims == nil {
		p.Claims = &Claims{}
	}
	s := searches.Get().(*search)
	defer searches.Put(s)
	s.begin(ctx, &p)
	defer s.end()
	solution, err := s.solve()
	if err = cmp.Or(s.interrupted, err); err != nil {
		name := "the node"
		if p.Node != nil && p.Node.Name != "" {
			name = "node " + p.Node.Name
		}
		return Solution{Nodes: s.nodes}, fmt.Errorf("allocate devices of %s: %w", name, err)
	}
	solution.Nodes = s.nodes
	solution.Work = s.plan.bounds.work
	return solution, nil
}

// search is one run of Solve.
type search struct {
	state
	ctx    context.Context
	budget int
	nodes  int
	// err stops the search.
	err error
	// interrupted is the context's error, if selectors were cut short. It voids the answer.
	interrupted error
	// wanted are the devices that a request for all devices wants, by the number of the
	// alternative.
	wanted [][]candidate
	// deepest is the furthest request that the search reached, and deepestHas the most devices
	// that it had.
	deepest, deepestHas int
	bestFit, noReason   bool
	plan                plan
}

func (s *search) begin(ctx context.Context, p *Problem) {
	s.reset(p)
	s.ctx, s.budget, s.nodes, s.err = ctx, p.Budget, 0, nil
	s.deepest, s.deepestHas = 0, 0
	s.bestFit, s.noReason, s.interrupted = p.BestFit, p.NoReason, nil
	s.wanted = s.wanted[:0]
	s.plan.bounds.work = 0
}

// end drops what belongs to the caller.
func (s *search) end() {
	s.ctx, s.err, s.claims, s.pools, s.usage = nil, nil, nil, nil, nil
	clear(s.picks[:cap(s.picks)])
	s.plan = plan{bounds: s.plan.bounds}
}

// result is how the search of a part of the tree ended.
type result uint8

const (
	found result = iota
	failed
	// exceeded is a failure because the claim would hold too many devices, whichever
	// they are: other devices need not be tried, only other alternatives.
	exceeded
	// stopped ends the search: s.err says why, or the budget is used up.
	stopped
)

func (s *search) solve() (Solution, error) {
	if err := s.findAll(); err != nil {
		return Solution{}, err
	}
	outcome := s.run()
	switch {
	case s.err != nil:
		return Solution{}, s.err
	case outcome == found:
		return s.solution()
	case outcome == stopped:
		return Solution{OutOfBudget: true, Reason: fmt.Sprintf("not decided within %d search nodes", s.budget)}, nil
	}
	for _, p := range s.pools {
		if p.ready().invalid != nil {
			return Solution{}, fmt.Errorf("%s; and pool %s is invalid: %w", s.reason(), p.id, p.invalid)
		}
	}
	if s.noReason {
		return Solution{}, nil
	}
	return Solution{Reason: s.reason()}, nil
}

func (s *search) run() result {
	if !s.bestFit {
		if outcome := s.first(); outcome != failed {
			return outcome
		}
		s.restart()
	}
	return s.all()
}

// restart gives everything back.
func (s *search) restart() {
	for len(s.picks) > 0 {
		s.giveBack()
	}
	s.held = 0
}

// findAll finds the devices that requests for all devices want. It fails if they are not known
// or are more than the claim can hold.
func (s *search) findAll() error {
	for a := range s.claims.alternatives() {
		var wanted []candidate
		if a.all {
			var err error
			if wanted, err = s.allDevices(a); err != nil {
				return err
			}
		}
		s.wanted = append(s.wanted, wanted)
	}
	for _, c := range s.claims.claims {
		sum := 0
		for i := c.firstRequest; i < len(s.claims.requests) && s.claims.claims[s.claims.requests[i].claim] == c; i++ {
			var err error
			count := leastCount(s.claims.requests[i], func(a *alternative) int { return len(s.wanted[a.number]) })
			if sum, err = addCount(sum, count, c, s.claims.requests[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *search) allDevices(a *alternative) ([]candidate, error) {
	var wanted []candidate
	for i, p := range s.pools {
		if p.ready().incomplete {
			return nil, fmt.Errorf("%s asks for all devices, but pool %s is being updated", s.claims.describe(a), p.id)
		}
		if p.invalid != nil {
			return nil, fmt.Errorf("%s asks for all devices, but pool %s is invalid: %w", s.claims.describe(a), p.id, p.invalid)
		}
		m := s.match(p, a.filter)
		if m.fails >= 0 {
			c := s.candidate(m, ref{int32(i), m.fails})
			return nil, s.failure(a, &c)
		}
		for _, d := range m.all {
			wanted = append(wanted, s.candidate(m, ref{int32(i), d}))
		}
	}
	return wanted, nil
}

// count is how many devices an alternative needs.
func (s *search) count(a *alternative) int {
	if a.all {
		return len(s.wanted[a.number])
	}
	return a.count
}

// failAt stops the search at a device at which an alternative fails.
func (s *search) failAt(a *alternative, c *candidate) result {
	s.err = s.failure(a, c)
	return stopped
}

// failure is the error of a device at which an alternative fails.
func (s *search) failure(a *alternative, c *candidate) error {
	d, v := s.device(c.ref), c.verdict
	switch c.outcome {
	case reachFails:
		return fmt.Errorf("%s: node selector of device %s: %w", s.claims.describe(a), d.ID, d.reach.err)
	case capacityFails:
		return fmt.Errorf("%s: device %s: %w", s.claims.describe(a), d.ID, v.CapacityErr)
	}
	return fmt.Errorf("%s: %s on device %s: %w", s.claims.describe(a), a.selectorName(v.RejectedBy), d.ID, v.SelectErr)
}

// selectorName names a selector of an alternative's filter.
func (a *alternative) selectorName(i int) string {
	if i < a.filter.OfClass {
		return fmt.Sprintf("selector #%d of device class %s", i, a.class)
	}
	return fmt.Sprintf("selector #%d", i-a.filter.OfClass)
}

// step counts a search node, and says whether the search must stop there.
func (s *search) step() bool {
	s.nodes++
	if s.budget > 0 && s.nodes > s.budget {
		return true
	}
	if s.nodes%256 == 1 && s.ctx.Err() != nil {
		s.err = context.Cause(s.ctx)
		return true
	}
	return false
}

// first tries the first available device for each request in turn. If that succeeds, the result
// is what a search would find, and most problems end here. It fails wherever a search would
// have to backtrack, even if there is a solution.
func (s *search) first() result {
	for _, r := range s.claims.requests {
		if r.first {
			s.held = 0
		}
		outcome := failed
		for _, a := range r.alternatives {
			before := len(s.picks)
			outcome = s.firstOf(a)
			s.reached(a.position, len(s.picks)-before)
			if outcome == found || outcome == stopped || len(s.picks) > before {
				break
			}
		}
		if outcome != found {
			return outcome
		}
	}
	return found
}

func (s *search) firstOf(a *alternative) result {
	count := s.count(a)
	if a.all && count == 0 || count > maxResults-s.held {
		return failed
	}
	for i := range s.wanted[a.number] {
		c := &s.wanted[a.number][i]
		if s.step() {
			return stopped
		}
		s.load(c.ref.pool)
		if outcome := s.gotWanted(a, c, s.take(a, c)); outcome != found {
			return outcome
		}
		count--
	}
	for i := int32(0); int(i) < len(s.pools) && count > 0; i++ {
		m := s.match(s.pools[i], a.filter)
		for k := 0; k < len(m.exact) && count > 0; k++ {
			s.load(i)
			c := s.candidate(m, ref{i, m.exact[k]})
			switch {
			case c.outcome.fails() && s.free(a, c.number):
				return s.failAt(a, &c)
			case c.outcome.fails() || s.take(a, &c) != accepted:
				continue
			case s.step():
				return stopped
			}
			count--
		}
	}
	if count > 0 {
		return failed
	}
	return found
}

// gotWanted is the result of taking one device for a request for all devices. kube-scheduler
// treats it as an error if a constraint does not allow the device.
func (s *search) gotWanted(a *alternative, c *candidate, refused outcome) result {
	switch refused {
	case accepted:
		return found
	case constrainedOut:
		s.err = fmt.Errorf("%s asks for all devices, but a constraint does not allow device %s", s.claims.describe(a), s.device(c.ref).ID)
		return stopped
	}
	return failed
}

// solution is what was taken.
func (s *search) solution() (Solution, error) {
	slices.SortStableFunc(s.picks, func(a, b pick) int {
		return cmp.Or(cmp.Compare(a.alternative.position, b.alternative.position), cmp.Compare(a.candidate.number, b.candidate.number))
	})
	solution := Solution{Found: true, Choices: make([][]Choice, len(s.claims.claims))}
	all := make([]Choice, 0, len(s.picks))
	for i := range solution.Choices {
		start := len(all)
		for len(all) < len(s.picks) && s.picks[len(all)].alternative.request.claim == i {
			all = append(all, s.choice(&s.picks[len(all)]))
		}
		solution.Choices[i] = all[start:len(all):len(all)]
		if err := selectable(solution.Choices[i]); err != nil {
			return Solution{}, fmt.Errorf("claim %s: %w", s.claims.claims[i].name, err)
		}
	}
	return solution, nil
}

func (s *search) choice(p *pick) Choice {
	a, d, consumed := p.alternative, s.device(p.candidate.ref), p.candidate.verdict.Consumed
	c := Choice{
		Claim: a.request.claim, Request: a.request.index, Subrequest: a.subrequest,
		RequestName: a.name, Device: d, AdminAccess: a.admin,
	}
	if d.shared && len(consumed) > 0 {
		c.Consumed = make(map[resourceapi.QualifiedName]resource.Quantity, len(consumed))
		for i := range consumed {
			c.Consumed[d.capacities[i].Name] = consumed[i].Quantity.DeepCopy()
		}
	}
	return c
}

// selectable checks that the nodes that can use a claim's devices can be written as one node
// selector term, as the claim's status requires.
func selectable(choices []Choice) error {
	for _, c := range choices {
		if c.Device.NodeName != "" || c.Device.BindsToNode || c.Device.Template {
			return nil
		}
		if c.Device.NodeSelector != nil && len(c.Device.NodeSelector.NodeSelectorTerms) > 1 {
			return errors.New("a node selector of more than one term is not supported")
		}
	}
	return nil
}
