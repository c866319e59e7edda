package allocator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator/internal/cells"
	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
	"apportion.dev/apportion/pkg/plan/allocator/internal/solver"
)

// search is one call of Allocate.
type search struct {
	allocator *Allocator
	ctx       context.Context
	on        *Target
	// state is what was committed for the target before, nil if nothing.
	state *target
	// selectors are the target's, from this call and from earlier ones.
	selectors []*cells.Selector
	claims    classified
	types     []*instanceType
	names     []types.NamespacedName
	compiled  *compiledClaims
	usage     *solver.Usage

	groups map[groupKey]*group
	// steps are the answers that are worth remembering, should they be committed.
	steps map[stepKey]*taken
}

// groupKey is what determines the answer: what the devices in reach look like, and what the
// target has taken of them.
type groupKey struct {
	shape  solver.Shape
	held   *solver.Usage
	before *group
}

// question is all that determines whether a search is decided within the budget.
type question struct {
	groupKey
	usage  *solver.Usage
	claims digest
}

// group is the answer for all alternatives that look alike.
type group struct {
	// reach is the reach that was searched.
	reach    *reach
	solution solver.Solution
	unlike   bool
	// err is set for input on which kube-scheduler also gives up.
	err error
}

// outcome is the answer for one alternative, or a region of it.
type outcome struct {
	group *group
	// taken is what the target has then taken, if the group was solved.
	taken *taken
}

// placed are the claims that got devices now.
func (s *search) placed(o outcome) []ClaimAllocation {
	if len(s.names) == 0 {
		return nil
	}
	return named(s.names, o.taken.devices)
}

func (a *Allocator) newSearch(ctx context.Context, on *Target, claims []*resourceapi.ResourceClaim) (*search, error) {
	s := &search{
		allocator: a,
		ctx:       ctx,
		on:        on,
		state:     a.targets[on.ID],
		claims:    a.classify(on.ID, claims),
		usage:     a.usage,
		groups:    make(map[groupKey]*group),
	}
	for _, selector := range on.Selectors {
		if selector == nil {
			continue
		}
		parsed, err := a.selectors.Selector(selector)
		if err != nil {
			return nil, fmt.Errorf("selector: %w", err)
		}
		s.selectors = appendNew(s.selectors, parsed)
	}
	if s.state != nil {
		if (s.state.node == nil) != (on.Node == nil) {
			return nil, errors.New("claims were placed on it as a node claim or as a node: it cannot be both, use another ID")
		}
		s.selectors = appendNew(s.selectors, s.state.selectors...)
		if s.state.others != nil {
			s.usage = s.state.others()
		}
	}
	types, twice := a.options.Cache.instanceTypes(on.InstanceTypes)
	if twice != "" {
		return nil, fmt.Errorf("there are several instance types with the name %s", twice)
	}
	s.types = types
	if on.Node == nil {
		s.steps = make(map[stepKey]*taken)
	}
	for _, claim := range s.claims.open {
		s.names = append(s.names, nameOf(claim))
	}
	if len(s.claims.open) > 0 && s.claims.err == nil {
		s.compiled = a.compile(s.claims.open)
		s.claims.err = s.compiled.err
	}
	return s, nil
}

// appendNew appends the selectors that are not in the list yet.
func appendNew(to []*cells.Selector, selectors ...*cells.Selector) []*cells.Selector {
	for _, selector := range selectors {
		if !slices.Contains(to, selector) {
			to = append(to, selector)
		}
	}
	return to
}

func (s *search) run() (*Result, error) {
	if s.on.Node != nil {
		return s.runNode()
	}
	return s.runNodeClaim()
}

// outcome searches what a node reaches, or reuses the answer for a reach that looks the same.
func (s *search) outcome(r *reach, before *taken) (outcome, error) {
	key, repeatable := s.stepKey(r, before)
	if known := s.allocator.history.steps[key]; repeatable && known != nil {
		return outcome{group: known.group, taken: known}, nil
	}
	g, err := s.group(r, before)
	if err != nil {
		return outcome{}, err
	}
	o := outcome{group: g, taken: before}
	if g.solution.Found && len(s.names) > 0 {
		choices := g.solution.Choices
		if g.reach != r {
			choices = solver.Translate(choices, g.reach.pools, r.pools)
		}
		o.taken = &taken{before: before, group: g, reach: r, devices: allocations(choices)}
		if repeatable {
			s.steps[key] = o.taken
		}
	}
	return o, nil
}

func (s *search) group(r *reach, before *taken) (*group, error) {
	if len(s.names) == 0 {
		return &group{solution: solver.Solution{Found: true}}, nil
	}
	if r.err != nil {
		return &group{err: r.err}, nil
	}
	key := groupKey{shape: r.shape, held: r.held, before: before.at()}
	if g, ok := s.groups[key]; ok {
		return g, nil
	}

	// A search is deterministic, so one that has exhausted the budget would do so again.
	asked := question{key, s.usage, s.compiled.content}
	if _, gaveUp := s.allocator.undecided.Load(asked); gaveUp {
		return &group{reach: r, solution: solver.Solution{OutOfBudget: true}}, nil
	}
	g, err := s.solve(r, s.usageOf(r, before))
	if err != nil {
		return nil, err
	}
	if g.solution.OutOfBudget {
		s.allocator.undecided.Store(asked, struct{}{})
	}
	s.groups[key] = g
	return g, nil
}

// usageOf is all that is taken of what a node reaches.
func (s *search) usageOf(r *reach, before *taken) *solver.Usage {
	usages := []*solver.Usage{s.usage}
	if before != nil {
		usages = append(usages, before.usage())
	}
	if r.held != nil {
		usages = append(usages, r.held)
	}
	if len(usages) == 1 {
		return s.usage
	}
	return solver.Sum(usages...)
}

// solve runs the solver. It returns only the context's error; other errors go into the group.
func (s *search) solve(r *reach, usage *solver.Usage) (*group, error) {
	g := &group{reach: r}
	problem := solver.Problem{
		Pools:    r.pools,
		Node:     s.on.Node,
		Usage:    usage,
		Claims:   s.compiled.claims,
		NoReason: s.on.NoReasons,
		Budget:   s.allocator.options.Budget,
	}
	g.solution, g.err = solver.Solve(s.ctx, problem)
	if err := s.ctx.Err(); err != nil {
		return nil, err
	}
	if g.err != nil || s.allocator.options.Policy != BestFit {
		return g, nil
	}
	problem.BestFit = true
	best, err := solver.Solve(s.ctx, problem)
	if ctxErr := s.ctx.Err(); ctxErr != nil {
		return nil, ctxErr
	}
	if err != nil || !best.Found {
		return g, nil // keep what first fit found, if anything: best fit must not lose it
	}
	g.unlike = !g.solution.Found || !sameDevices(allocations(g.solution.Choices), allocations(best.Choices))
	g.solution = best
	return g, nil
}

// sameDevices says whether claims get the same devices.
func sameDevices(a, b [][]DeviceAllocation) bool {
	return slices.EqualFunc(a, b, func(a, b []DeviceAllocation) bool { return slices.EqualFunc(a, b, sameDevice) })
}

func sameDevice(a, b DeviceAllocation) bool {
	return a.Device == b.Device && a.Template == b.Template && a.Request == b.Request && a.AdminAccess == b.AdminAccess &&
		maps.EqualFunc(a.Consumed, b.Consumed, func(a, b resource.Quantity) bool { return a.Cmp(b) == 0 })
}

// named gives each claim its devices.
func named(names []types.NamespacedName, devices [][]DeviceAllocation) []ClaimAllocation {
	if len(names) == 0 {
		return nil
	}
	claims := make([]ClaimAllocation, len(names))
	for i, name := range names {
		claims[i] = ClaimAllocation{Claim: name, Devices: devices[i]}
	}
	return claims
}

// allocations converts the choices of each claim for the caller.
func allocations(choices [][]solver.Choice) [][]DeviceAllocation {
	claims := make([][]DeviceAllocation, len(choices))
	for i := range choices {
		claims[i] = make([]DeviceAllocation, len(choices[i]))
		for j, choice := range choices[i] {
			claims[i][j] = DeviceAllocation{
				Request:     choice.RequestName,
				Device:      choice.Device.ID,
				Template:    choice.Device.Template,
				AdminAccess: choice.AdminAccess,
				Consumed:    choice.Consumed,
			}
		}
	}
	return claims
}

// dropped says why an alternative with one region will not do.
func (g *group) dropped(budget int) Dropped {
	switch {
	case g.err != nil:
		d := Dropped{Reason: g.err.Error(), Err: true}
		if failed, ok := errors.AsType[fit.SelectorError](g.err); ok {
			d.Expression = failed.Expression
		}
		return d
	case g.solution.OutOfBudget:
		return Dropped{Reason: fmt.Sprintf("not decided within %d search nodes", budget), Unknown: true}
	}
	return Dropped{Reason: g.solution.Reason}
}
