package solver

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
)

// Claims are a pod's claims, prepared for any number of calls of [Solve], even concurrent ones.
type Claims struct {
	claims []*claim
	// requests are those of all claims, in order.
	requests []*request
	// attributes are the distinct names that constraints use.
	attributes []resourceapi.FullyQualifiedName
	// constraints are those of all claims, in order.
	constraints []constraint
	// admin says that there is a request for admin access.
	admin bool
	rules Rules
}

// claim is one claim. Its requests and constraints are subranges of the lists in [Claims].
type claim struct {
	name             string // namespace/name
	short            string
	firstRequest     int
	firstConstraint  int
	endOfConstraints int
}

// request is one request, with one alternative, or several of a prioritized list.
type request struct {
	claim, index int // the claim's position, and the request's position in the claim
	name         string
	first        bool // first in its claim
	alternatives []*alternative
	prioritized  bool
	// twin is an earlier request that asks exactly the same, -1 if there is none.
	twin int
}

// alternative is what may be allocated for a request: the request itself or one of its
// subrequests.
type alternative struct {
	request *request
	// position is the request's index in Claims.requests, subrequest the index in the prioritized
	// list or -1, and number the index among all alternatives.
	position, subrequest, number int
	name                         string // "request" or "request/subrequest"
	class                        string
	filter                       *fit.Filter
	all                          bool
	count                        int // unless all
	// admin says that it is for admin access, and watches that this takes nothing, as from 1.38 on.
	admin, watches bool
	// constraints are the positions in Claims.constraints of the constraints that apply.
	constraints []int
}

// constraint is one constraint of a claim.
type constraint struct {
	name      resourceapi.FullyQualifiedName
	attribute int // in Claims.attributes
	distinct  bool
}

// Compile prepares claims. It fails on what kube-scheduler's allocator rejects before it looks
// at any device: a class that does not exist, more devices than a claim can hold, anything that
// 1.37 does not support. Problems that kube-scheduler only notices at a device, like a selector
// that does not compile, are found by [Solve].
func Compile(cache *fit.Cache, rules Rules, claims []*resourceapi.ResourceClaim, classes map[string]*resourceapi.DeviceClass) (*Claims, error) {
	c := &compiler{cache: cache, classes: classes, claims: &Claims{rules: rules}}
	for _, spec := range claims {
		if err := c.add(spec); err != nil {
			return nil, err
		}
	}
	c.claims.findTwins()
	return c.claims, nil
}

type compiler struct {
	cache   *fit.Cache
	classes map[string]*resourceapi.DeviceClass
	claims  *Claims
	numbers int
}

func (c *compiler) add(spec *resourceapi.ResourceClaim) error {
	result := &claim{
		name: spec.Namespace + "/" + spec.Name, short: spec.Name,
		firstRequest: len(c.claims.requests), firstConstraint: len(c.claims.constraints),
	}
	c.claims.claims = append(c.claims.claims, result)
	least := 0
	for i := range spec.Spec.Devices.Requests {
		r, err := c.request(result, spec, i)
		if err != nil {
			return err
		}
		c.claims.requests = append(c.claims.requests, r)
		if least, err = addCount(least, leastCount(r, nil), result, r); err != nil {
			return err
		}
	}
	for i, constraint := range spec.Spec.Devices.Constraints {
		if err := c.constraint(constraint); err != nil {
			return fmt.Errorf("claim %s, constraint #%d: %w", result.name, i, err)
		}
	}
	result.endOfConstraints = len(c.claims.constraints)
	return nil
}

// addCount adds the minimum that one more request needs to the claim's total.
func addCount(sum, count int, c *claim, r *request) (int, error) {
	if count > resourceapi.AllocationResultsMaxSize-sum {
		return 0, fmt.Errorf("claim %s, request %s: %d devices and %d of the requests before it are more than the %d that a claim can hold",
			c.name, r.name, count, sum, resourceapi.AllocationResultsMaxSize)
	}
	return sum + count, nil
}

// leastCount is how many devices a request needs at least. The number that a request
// for all devices needs is not known without pools.
func leastCount(r *request, all func(*alternative) int) int {
	least := -1
	for _, a := range r.alternatives {
		count := a.count
		switch {
		case a.all && all != nil:
			count = all(a)
		case a.all:
			count = 0
		}
		if least < 0 || count < least {
			least = count
		}
	}
	return max(least, 0)
}

func (c *compiler) request(of *claim, spec *resourceapi.ResourceClaim, index int) (*request, error) {
	api := &spec.Spec.Devices.Requests[index]
	r := &request{
		claim: len(c.claims.claims) - 1, index: index, name: api.Name,
		first: len(c.claims.requests) == of.firstRequest, prioritized: len(api.FirstAvailable) > 0, twin: -1,
	}
	choices := api.FirstAvailable
	if e := api.Exactly; !r.prioritized {
		if e == nil {
			return nil, fmt.Errorf("claim %s, request %s: neither exactly nor firstAvailable is set", of.name, r.name)
		}
		choices = []resourceapi.DeviceSubRequest{{
			DeviceClassName: e.DeviceClassName, Selectors: e.Selectors, AllocationMode: e.AllocationMode,
			Count: e.Count, Tolerations: e.Tolerations, Capacity: e.Capacity, DerivedAttributes: e.DerivedAttributes,
		}}
	}
	for i := range choices {
		a := &alternative{name: r.name + "/" + choices[i].Name, subrequest: i}
		if !r.prioritized {
			a.name, a.subrequest, a.admin = r.name, -1, ptr.Deref(api.Exactly.AdminAccess, false)
		}
		if err := c.alternative(r, spec, a, &choices[i]); err != nil {
			return nil, fmt.Errorf("claim %s, request %s: %w", of.name, a.name, err)
		}
	}
	return r, nil
}

func (c *compiler) alternative(r *request, spec *resourceapi.ResourceClaim, a *alternative, api *resourceapi.DeviceSubRequest) error {
	if len(api.DerivedAttributes) > 0 {
		return errors.New("derived attributes are not supported")
	}
	for i, s := range api.Selectors {
		if s.CEL == nil {
			return fmt.Errorf("selector #%d has no CEL expression", i)
		}
	}
	if api.DeviceClassName == "" {
		return errors.New("no device class is named")
	}
	class := c.classes[api.DeviceClassName]
	if class == nil {
		return fmt.Errorf("device class %s does not exist", api.DeviceClassName)
	}
	for i, s := range class.Spec.Selectors {
		if s.CEL == nil {
			return fmt.Errorf("selector #%d of device class %s has no CEL expression", i, class.Name)
		}
	}
	switch api.AllocationMode {
	case resourceapi.DeviceAllocationModeExactCount, "":
		// A claim that was never stored lacks the API server's defaults.
		a.count = int(max(cmp.Or(api.Count, 1), 0))
	case resourceapi.DeviceAllocationModeAll:
		a.all = true
	default:
		return fmt.Errorf("allocation mode %q is not supported", api.AllocationMode)
	}
	a.request, a.position, a.number = r, len(c.claims.requests), c.numbers
	c.numbers++
	a.class = api.DeviceClassName
	a.filter = c.cache.Filter(class.Spec.Selectors, api.Selectors, api.Capacity, c.claims.rules.reading(a.admin), api.Tolerations)
	a.watches = a.admin && c.claims.rules >= Rules138
	c.claims.admin = c.claims.admin || a.admin
	first := c.claims.claims[r.claim].firstConstraint
	for i, constraint := range spec.Spec.Devices.Constraints {
		names := constraint.Requests
		if len(names) == 0 || slices.Contains(names, r.name) || slices.Contains(names, a.name) {
			a.constraints = append(a.constraints, first+i)
		}
	}
	r.alternatives = append(r.alternatives, a)
	return nil
}

// FilterOf returns what a request without admin access asks of each device. It fails as [Compile] does.
func FilterOf(cache *fit.Cache, rules Rules, api *resourceapi.DeviceSubRequest, classes map[string]*resourceapi.DeviceClass) (*fit.Filter, error) {
	c, a := &compiler{cache: cache, classes: classes, claims: &Claims{rules: rules, claims: []*claim{{}}}}, &alternative{}
	err := c.alternative(&request{}, &resourceapi.ResourceClaim{}, a, api)
	return a.filter, err
}

func (c *compiler) constraint(api resourceapi.DeviceConstraint) error {
	result := constraint{}
	switch {
	case api.MatchAttribute != nil:
		result.name = *api.MatchAttribute
	case api.DistinctAttribute != nil:
		result.name, result.distinct = *api.DistinctAttribute, true
	default:
		return errors.New("neither matchAttribute nor distinctAttribute is set")
	}
	result.attribute = slices.Index(c.claims.attributes, result.name)
	if result.attribute < 0 {
		result.attribute = len(c.claims.attributes)
		c.claims.attributes = append(c.claims.attributes, result.name)
	}
	c.claims.constraints = append(c.claims.constraints, result)
	return nil
}

// findTwins finds requests that ask the same, so that it does not matter which of them
// gets which devices. With admin access it can matter: admin access may have a device that
// an earlier request holds, but before 1.38 it consumes capacity that a later one needs.
func (c *Claims) findTwins() {
	if c.admin {
		return
	}
	for i, r := range c.requests {
		for k := i - 1; k >= 0; k-- {
			if r.isTwin(c.requests[k]) {
				r.twin = k
				break
			}
		}
	}
}

func (r *request) isTwin(other *request) bool {
	if r.prioritized || other.prioritized {
		return false
	}
	a, b := r.alternatives[0], other.alternatives[0]
	return a.filter == b.filter && !a.all && !b.all && a.count == b.count && slices.Equal(a.constraints, b.constraints)
}

// alternatives are those of all requests, by number.
func (c *Claims) alternatives() iter.Seq[*alternative] {
	return func(yield func(*alternative) bool) {
		for _, r := range c.requests {
			for _, a := range r.alternatives {
				if !yield(a) {
					return
				}
			}
		}
	}
}

// describe names the alternative for a user.
func (c *Claims) describe(a *alternative) string {
	return fmt.Sprintf("request %s of claim %s", a.name, c.claims[a.request.claim].short)
}
