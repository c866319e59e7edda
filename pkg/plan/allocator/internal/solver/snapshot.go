package solver

import (
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	draapi "k8s.io/dynamic-resource-allocation/api"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/allocator/internal/cells"
	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
)

// Snapshot is the ResourceSlices of a cluster at one time. It is immutable, may be used
// by many goroutines at once, and reads a pool's devices when a node that reaches the
// pool is first asked for.
type Snapshot struct {
	cache *fit.Cache
	// ofNode are the slices for a single node, by node name, and wide the pools that have any
	// other slices.
	ofNode map[string][]nodeSlices
	wide   []*poolSlices
	// interner parses node selectors, and selectors are the distinct ones of slices and
	// devices.
	interner  *cells.Interner
	selectors []*cells.Selector
}

// nodeSelector is a node selector, or why it cannot be read. The zero value is none.
type nodeSelector struct {
	parsed *cells.Selector
	err    error
}

// poolSlices are all slices of one pool.
type poolSlices struct {
	id     poolID
	slices []slice
	// wide are the positions of the slices that do not name a single node.
	wide []int
	// newest is the newest generation, and count how many slices it has, without
	// ignored ones.
	newest, count int64

	mu    sync.Mutex
	views map[string]*pool
}

// nodeSlices are positions of a pool's slices for one node.
type nodeSlices struct {
	pool   *poolSlices
	slices []int
}

// slice is one ResourceSlice.
type slice struct {
	name string
	spec *resourceapi.ResourceSliceSpec
	// ignored slices have devices with compatibility groups, which kube-scheduler
	// handles only with an alpha feature.
	ignored bool
	// selector is the slice's node selector; selectors are the devices', with per-device node
	// selection.
	selector  nodeSelector
	selectors []nodeSelector
}

// NewSnapshot indexes slices. They must not be changed as long as the snapshot is used.
func NewSnapshot(cache *fit.Cache, slices []*resourceapi.ResourceSlice) *Snapshot {
	s := &Snapshot{cache: cache, ofNode: make(map[string][]nodeSlices), interner: cells.NewInterner()}
	pools := make(map[poolID]*poolSlices)
	known := sets.New[*cells.Selector]()
	for _, spec := range slices {
		id := poolID{driver: draapi.MakeUniqueString(spec.Spec.Driver), name: draapi.MakeUniqueString(spec.Spec.Pool.Name)}
		p := pools[id]
		if p == nil {
			p = &poolSlices{id: id}
			pools[id] = p
		}
		p.add(s.newSlice(spec, known))
		n := len(p.slices) - 1
		if name := ptr.Deref(spec.Spec.NodeName, ""); name != "" {
			s.addOfNode(name, p, n)
			continue
		}
		if len(p.wide) == 0 {
			s.wide = append(s.wide, p)
		}
		p.wide = append(p.wide, n)
	}
	return s
}

func (s *Snapshot) addOfNode(name string, p *poolSlices, n int) {
	of := s.ofNode[name]
	i := slices.IndexFunc(of, func(known nodeSlices) bool { return known.pool == p })
	if i < 0 {
		s.ofNode[name] = append(of, nodeSlices{pool: p, slices: []int{n}})
		return
	}
	of[i].slices = append(of[i].slices, n)
}

func (p *poolSlices) add(s slice) {
	generation := s.spec.Pool.Generation
	if len(p.slices) == 0 || generation > p.newest {
		p.newest, p.count = generation, 0
	}
	if generation == p.newest && !s.ignored {
		p.count++
	}
	p.slices = append(p.slices, s)
}

func (s *Snapshot) newSlice(of *resourceapi.ResourceSlice, known sets.Set[*cells.Selector]) slice {
	spec := &of.Spec
	result := slice{name: of.Name, spec: spec, ignored: usesCompatibilityGroups(spec.Devices)}
	if result.ignored {
		return result
	}
	result.selector = s.selector(known, spec.NodeName, spec.AllNodes, spec.NodeSelector)
	if ptr.Deref(spec.PerDeviceNodeSelection, false) {
		result.selectors = make([]nodeSelector, len(spec.Devices))
		for i := range spec.Devices {
			d := &spec.Devices[i]
			result.selectors[i] = s.selector(known, d.NodeName, d.AllNodes, d.NodeSelector)
		}
	}
	return result
}

// selector parses a node selector, unless allNodes or nodeName is set.
func (s *Snapshot) selector(known sets.Set[*cells.Selector], nodeName *string, allNodes *bool, spec *corev1.NodeSelector) nodeSelector {
	if spec == nil || ptr.Deref(nodeName, "") != "" || ptr.Deref(allNodes, false) {
		return nodeSelector{}
	}
	parsed, err := s.interner.Selector(spec)
	if err == nil && !known.Has(parsed) {
		known.Insert(parsed)
		s.selectors = append(s.selectors, parsed)
	}
	return nodeSelector{parsed: parsed, err: err}
}

func usesCompatibilityGroups(devices []resourceapi.Device) bool {
	for i := range devices {
		for _, consumption := range devices[i].ConsumesCounters {
			if len(consumption.CompatibilityGroups) > 0 {
				return true
			}
		}
	}
	return false
}

// Selectors are the distinct readable node selectors of slices and devices. They and a node's
// name decide which devices the node reaches. They come from [Snapshot.Interner].
func (s *Snapshot) Selectors() []*cells.Selector { return s.selectors }

// Interner is what the selectors are parsed with.
func (s *Snapshot) Interner() *cells.Interner { return s.interner }
