package allocator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator/internal/cells"
	"apportion.dev/apportion/pkg/plan/allocator/internal/solver"
)

// Allocator places the claims of one scheduling loop. The package documentation says which
// methods may be called concurrently.
type Allocator struct {
	*loop
	// cluster is what the cluster's claims hold.
	cluster *solver.Usage

	mutex sync.RWMutex
	// generation counts the changes since New; a result from another generation is stale.
	generation uint64
	targets    map[string]*target
	// placed has the ID of the target of each claim that was placed in this loop.
	placed map[types.NamespacedName]string
	// takers are the targets that may take devices that other targets reach, sorted by ID. usage
	// is what they may take plus what the cluster's claims hold.
	takers  []*target
	usage   *solver.Usage
	history history
}

// loop is what an Allocator and its forks have in common.
type loop struct {
	options   Options
	classes   map[string]*resourceapi.DeviceClass
	snapshot  *solver.Snapshot
	selectors *cells.Interner
	// split are the selectors that say which devices a new node reaches.
	split []*cells.Selector
	// local maps each pool to the name of the only node that reaches it, or to "".
	local map[poolKey]string
	// someShared says that there is a pool that several nodes may reach.
	someShared bool
	// reaches, compiled and holdings are shared between calls.
	reaches  table[reachKey, *reach]
	compiled table[claimsKey, *compiledClaims]
	holdings holdings
	// undecided has a question for each search that has exhausted the budget.
	undecided sync.Map
}

type poolKey struct {
	driver, pool string
}

// New reads what is known at the start of a loop. It fails for options that make no
// sense; slices and classes are taken as kube-scheduler takes them.
func New(options Options) (*Allocator, error) {
	switch options.Policy {
	case "":
		options.Policy = Predict
	case Predict, BestFit:
	default:
		return nil, fmt.Errorf("unknown policy %q: use %s or %s", options.Policy, Predict, BestFit)
	}
	if options.Rules > Rules138 {
		return nil, fmt.Errorf("unknown rules %d: use the result of RulesOf", options.Rules)
	}
	if options.Budget < 0 {
		return nil, fmt.Errorf("budget %d is negative", options.Budget)
	}
	if options.Budget == 0 {
		options.Budget = DefaultBudget
	}
	if options.Cache == nil {
		options.Cache = NewCache()
	}
	options.Cache.next()
	a := &Allocator{targets: make(map[string]*target), placed: make(map[types.NamespacedName]string)}
	a.loop = &loop{
		options:  options,
		classes:  make(map[string]*resourceapi.DeviceClass, len(options.Classes)),
		snapshot: solver.NewSnapshot(options.Cache.fit, options.Slices),
		local:    localPools(options.Slices),
	}
	a.cluster = solver.NewUsage(options.Allocated)
	a.usage = a.cluster
	for _, node := range a.local {
		a.someShared = a.someShared || node == ""
	}
	for _, class := range options.Classes {
		a.classes[class.Name] = class
	}
	a.selectors, a.split = a.snapshot.Interner(), a.snapshot.Selectors()
	return a, nil
}

// localPools maps each pool to the node that all its slices are for, or to "" if there is none.
func localPools(resourceSlices []*resourceapi.ResourceSlice) map[poolKey]string {
	local := make(map[poolKey]string)
	for _, slice := range resourceSlices {
		key := poolKey{driver: slice.Spec.Driver, pool: slice.Spec.Pool.Name}
		var node string
		if slice.Spec.NodeName != nil {
			node = *slice.Spec.NodeName
		}
		if before, ok := local[key]; ok && before != node {
			node = ""
		}
		local[key] = node
	}
	return local
}

// Allocate says on which of a target's instance types, or whether on its node, all the claims
// of a pod can be met, and with which devices. It changes nothing: the devices are not reserved
// until Commit. Claims may be allocated already, in the cluster or earlier in this loop: they
// restrict where the pod can go and get nothing new. Claims must not be changed while the
// Allocator is in use.
//
// An error concerns the call itself: a target with neither a node nor instance types, a pool
// that is both published and a template, a selector that cannot be parsed, or a context that is
// done. Problems with claims, classes, slices or templates are reported in the result (see
// [Dropped]).
func (a *Allocator) Allocate(ctx context.Context, on Target, claims []*resourceapi.ResourceClaim) (*Result, error) {
	a.mutex.RLock()
	defer a.mutex.RUnlock()
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("allocating on %s: %w", on.ID, err)
	}
	if err := a.check(&on); err != nil {
		return nil, fmt.Errorf("target %q: %w", on.ID, err)
	}
	s, err := a.newSearch(ctx, &on, claims)
	if err != nil {
		return nil, fmt.Errorf("target %s: %w", on.ID, err)
	}
	result, err := s.run()
	if err != nil {
		return nil, fmt.Errorf("allocating on %s: %w", on.ID, err)
	}
	return result, nil
}

func (a *Allocator) check(on *Target) error {
	switch {
	case on.ID == "":
		return errors.New("it has no ID")
	case on.Node == nil && len(on.InstanceTypes) == 0:
		return errors.New("it has neither a node nor instance types")
	case on.Node != nil && len(on.InstanceTypes) > 1:
		return fmt.Errorf("a node has one instance type, not %d", len(on.InstanceTypes))
	}
	for i, t := range on.InstanceTypes {
		if t == nil || t.Name == "" {
			return fmt.Errorf("instance type %d has no name", i)
		}
	}
	if on.Node == nil || len(on.InstanceTypes) == 0 {
		return nil
	}
	for _, t := range on.InstanceTypes[0].Templates {
		if pool := cmp.Or(t.Pool, on.Node.Name); a.local[poolKey{driver: t.Driver, pool: pool}] == on.Node.Name {
			return fmt.Errorf("pool %s of driver %s is published and also a template, so its devices would be promised twice: "+
				"move its slices to Options.Uninitialized, or give no instance type", pool, t.Driver)
		}
	}
	return nil
}

// reach is what one node reaches: devices of the cluster and those of templates.
type reach struct {
	pools solver.Pools
	shape solver.Shape
	// held are devices of templates that claims in the cluster hold already; nil if none.
	held *solver.Usage
	// err is why kube-scheduler would not look for devices on such a node at all.
	err error
}

// reachKey distinguishes nodes that reach different devices: by the node itself (for a new
// node, by its label region) and by templates.
type reachKey struct {
	node      *corev1.Node
	signature string
	set       *templateSet
}

// reach finds what a node reaches, once for all nodes that are alike.
func (a *Allocator) reach(key reachKey, node *corev1.Node) *reach {
	return a.reaches.get(key, func() *reach {
		r := &reach{}
		if key.set == nil {
			r.pools, r.err = a.snapshot.Pools(node)
		} else {
			plain := key
			plain.set = nil
			base := a.reach(plain, node)
			r.pools, r.err = base.pools, base.err
			if r.err == nil {
				r.err = key.set.err
			}
			if r.err == nil {
				r.pools = r.pools.WithTemplates(key.set.compiled...)
				r.held = a.heldOfTemplates(key.node, key.set)
			}
		}
		if r.err == nil {
			r.shape = r.pools.Shape()
		}
		return r
	})
}

// table caches computed values. It is safe for concurrent use.
type table[K comparable, V any] struct {
	mutex   sync.RWMutex
	entries map[K]V
}

// get returns the entry for a key. If several are made concurrently, the first one wins.
func (t *table[K, V]) get(key K, make func() V) V {
	t.mutex.RLock()
	v, ok := t.entries[key]
	t.mutex.RUnlock()
	if ok {
		return v
	}
	v = make()
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if first, ok := t.entries[key]; ok {
		return first
	}
	if t.entries == nil {
		t.entries = map[K]V{}
	}
	t.entries[key] = v
	return v
}
