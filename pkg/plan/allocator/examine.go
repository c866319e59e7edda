package allocator

import (
	"context"
	"errors"
	"fmt"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator/internal/solver"
)

// Examination says what a request, or one of its alternatives, could get if it were the only one.
type Examination = solver.Examination

// ExaminedDevice is how a device relates to a request.
type ExaminedDevice = solver.ExaminedDevice

// Match says how close a device comes to what a request asks for, whoever holds it. A greater value is closer.
type Match = solver.Match

// The values of [Match].
const (
	// OtherClass is for a device that the request's DeviceClass does not select.
	OtherClass = solver.OtherClass
	// SelectorError is for one on which a selector of the request fails.
	SelectorError = solver.SelectorError
	// NotSelected is for one that the request's own selectors reject.
	NotSelected = solver.NotSelected
	// TooSmall is for one that cannot give the requested capacities even when it is empty.
	TooSmall = solver.TooSmall
	// Matches is for one that would do.
	Matches = solver.Matches
)

// Examine gives as values what [Dropped.Reason] gives in words: how each device of a node relates to
// each request of the claims that need devices. The target must have a Node, and its Selectors do not
// count. There is nothing for claims that [Allocator.Allocate] drops with Err before it looks at
// devices. Errors are as for Allocate.
func (a *Allocator) Examine(ctx context.Context, on Target, claims []*resourceapi.ResourceClaim) ([]Examination, error) {
	a.mutex.RLock()
	defer a.mutex.RUnlock()
	if on.Node == nil {
		return nil, errors.New("examining a target without a node: only a node has definite devices")
	}
	if err := a.check(&on); err != nil {
		return nil, fmt.Errorf("target %q: %w", on.ID, err)
	}
	s, err := a.newSearch(ctx, &on, claims)
	if err != nil {
		return nil, fmt.Errorf("target %s: %w", on.ID, err)
	}
	key, before, exists := s.ofNode()
	if !exists || s.compiled == nil || s.claims.err != nil {
		return nil, nil
	}
	r := a.reach(key, on.Node)
	if r.err != nil {
		return nil, nil
	}
	all, err := solver.Examine(ctx, solver.Problem{Pools: r.pools, Node: on.Node, Usage: s.usageOf(r, before), Claims: s.compiled.claims})
	if ctx.Err() != nil {
		return nil, fmt.Errorf("examining %s: %w", on.ID, context.Cause(ctx))
	}
	if err != nil {
		return nil, nil // Allocate reports it in Dropped.
	}
	return all, nil
}
