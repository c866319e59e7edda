package solver

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/allocator/internal/cells"
)

// Pools are the pools that a node with this name and these labels reaches. The cost
// does not grow with slices that name other nodes. It fails, as kube-scheduler does, if
// a node selector that it has to look at cannot be read.
func (s *Snapshot) Pools(node *corev1.Node) (Pools, error) {
	v := nodeView{snapshot: s, node: node, matched: make(map[*cells.Selector]bool, len(s.selectors))}
	result := make([]*pool, 0, len(s.wide)+1)
	add := func(p *poolSlices, named []int) error {
		pool, err := v.pool(p, named)
		if err == nil && pool != nil {
			result = append(result, pool)
		}
		return err
	}
	var own []nodeSlices
	if node != nil && node.Name != "" {
		own = s.ofNode[node.Name]
	}
	for _, of := range own {
		if err := add(of.pool, of.slices); err != nil {
			return Pools{}, err
		}
	}
	for _, p := range s.wide {
		if slices.ContainsFunc(own, func(of nodeSlices) bool { return of.pool == p }) {
			continue
		}
		if err := add(p, nil); err != nil {
			return Pools{}, err
		}
	}
	sortPools(result)
	return Pools{pools: result}, nil
}

// nodeView is what one node sees.
type nodeView struct {
	snapshot *Snapshot
	node     *corev1.Node
	matched  map[*cells.Selector]bool
	// indices and text are reused buffers.
	indices []int
	text    []byte
}

// matches says whether a selector selects the node.
func (v *nodeView) matches(s nodeSelector) (bool, error) {
	if s.parsed == nil {
		return false, s.err
	}
	matches, ok := v.matched[s.parsed]
	if !ok {
		matches = s.parsed.Matches(v.node)
		v.matched[s.parsed] = matches
	}
	return matches, nil
}

// pool is the pool as the node sees it, nil if the node reaches none of it, or if a
// newer generation of it is being published elsewhere.
//
// Of the slices that the node reaches, those of older generations are left out. If as many
// remain as the pool should have, the pool is complete. Otherwise all its slices are counted.
func (v *nodeView) pool(p *poolSlices, named []int) (*pool, error) {
	reached, err := v.reached(p, named)
	if err != nil || len(reached) == 0 {
		return nil, err
	}
	first := p.slices[reached[0]].spec.Pool
	complete := int64(len(reached)) == first.ResourceSliceCount
	if !complete && p.newest > first.Generation {
		return nil, nil
	}
	key := v.key(p, reached)
	p.mu.Lock()
	defer p.mu.Unlock()
	if known, ok := p.views[string(key)]; ok {
		return known, nil
	}
	result := &pool{id: p.id, incomplete: true}
	switch {
	case complete:
		result = v.build(p, reached, nil)
	case p.count == first.ResourceSliceCount:
		result = v.build(p, reached, p.others(reached))
	}
	result.shape = newPoolShape()
	if p.views == nil {
		p.views = make(map[string]*pool)
	}
	p.views[string(key)] = result
	return result, nil
}

// key distinguishes the views that nodes have of a pool.
func (v *nodeView) key(p *poolSlices, reached []int) []byte {
	key := v.text[:0]
	for _, i := range reached {
		key = binary.AppendUvarint(key, uint64(i))
		for k := range p.slices[i].selectors {
			reached, _ := v.reachesDevice(&p.slices[i], k) // Errors do not depend on the node.
			key = append(key, flag(reached))
		}
	}
	v.text = key
	return key
}

// others are the slices of a complete pool's generation that the node does not reach.
func (p *poolSlices) others(reached []int) []int {
	names := make(map[string]bool, len(reached))
	for _, i := range reached {
		names[p.slices[i].name] = true
	}
	var result []int
	generation := p.slices[reached[0]].spec.Pool.Generation
	for i := range p.slices {
		s := &p.slices[i]
		if s.spec.Pool.Generation == generation && !s.ignored && !names[s.name] {
			result = append(result, i)
		}
	}
	return result
}

// reached are the positions of the newest generation's slices that the node reaches. Slices
// that name the node come first.
func (v *nodeView) reached(p *poolSlices, named []int) ([]int, error) {
	result := v.indices[:0]
	for _, indices := range [][]int{named, p.wide} {
		for _, i := range indices {
			relevant, err := v.reaches(&p.slices[i])
			if err != nil {
				return nil, err
			}
			if !relevant {
				continue
			}
			generation := p.slices[i].spec.Pool.Generation
			if len(result) > 0 {
				if newest := p.slices[result[0]].spec.Pool.Generation; generation < newest {
					continue
				} else if generation > newest {
					result = result[:0]
				}
			}
			result = append(result, i)
		}
	}
	v.indices = result
	return result, nil
}

// reaches says whether the node reaches a slice, or any of its devices.
func (v *nodeView) reaches(s *slice) (bool, error) {
	switch {
	case s.ignored:
		return false, nil
	case ptr.Deref(s.spec.NodeName, "") != "", ptr.Deref(s.spec.AllNodes, false):
		return true, nil
	case s.selector != nodeSelector{}:
		matches, err := v.matches(s.selector)
		if err != nil {
			return false, fmt.Errorf("node selector of ResourceSlice %s: %w", s.name, err)
		}
		return matches, nil
	}
	for i := range s.selectors {
		reached, err := v.reachesDevice(s, i)
		if err != nil {
			return false, fmt.Errorf("node selector of device %s in ResourceSlice %s: %w", s.spec.Devices[i].Name, s.name, err)
		}
		if reached {
			return true, nil
		}
	}
	return false, nil
}

// reachesDevice says whether the node reaches a device of a slice with per-device node
// selection.
func (v *nodeView) reachesDevice(s *slice, i int) (bool, error) {
	d := &s.spec.Devices[i]
	if name := ptr.Deref(d.NodeName, ""); name != "" {
		return v.node != nil && v.node.Name == name, nil
	}
	if ptr.Deref(d.AllNodes, false) {
		return true, nil
	}
	return v.matches(s.selectors[i])
}

// build makes the pool from the slices that the node reaches and the others.
func (v *nodeView) build(p *poolSlices, reached, others []int) *pool {
	reached = slices.Clone(reached)
	slices.SortStableFunc(reached, func(a, b int) int { return cmp.Compare(p.slices[a].name, p.slices[b].name) })
	src := poolSource{}
	for _, i := range reached {
		s := &p.slices[i]
		src.sets = append(src.sets, s.spec.SharedCounters...)
		if len(s.spec.SharedCounters) == 0 {
			src.slices = append(src.slices, v.source(s))
		}
	}
	for _, i := range others {
		s := p.slices[i].spec
		src.sets = append(src.sets, s.SharedCounters...)
		if len(s.SharedCounters) == 0 {
			src.foreign = append(src.foreign, s.Devices)
		}
	}
	return newPool(v.snapshot.cache, p.id, false, src)
}

func (v *nodeView) source(s *slice) sliceSource {
	result := sliceSource{devices: s.spec.Devices, nodeName: ptr.Deref(s.spec.NodeName, ""), nodeSelector: s.spec.NodeSelector}
	for i := range s.selectors {
		reached, err := v.reachesDevice(s, i)
		result.each = append(result.each, reach{reached, err})
	}
	return result
}
