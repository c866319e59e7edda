package pack

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
)

// lowerBound is how many new nodes the pods on the plan's node claims need in any plan.
//
// Pods that have an instance type in common, directly or through others, form a group: no node can
// have pods of two groups, so the bounds of groups add up. Within a group, each pod's minimum
// fraction of a node, over all its instance types, is summed for each dimension and rounded up to
// whole nodes. The scarcest dimension decides.
//
// The bound on price is the same sum with each part at the lowest price that is known for it.
func (p *Planner) lowerBound() model.LowerBound {
	// Another plan might use the existing nodes better, and leave other pods or none for new nodes.
	if slices.ContainsFunc(p.Nodes, func(t *Target) bool { return len(t.pods) > 0 }) {
		return model.LowerBound{}
	}

	pods := map[*podClass]float64{}
	for _, t := range p.NodeClaims {
		for _, placed := range t.pods {
			pods[placed.pod.class]++
		}
	}
	groups, cost := groups{of: map[*newnodes.Option]int{}}, demand.Demand{}
	for _, k := range slices.SortedFunc(maps.Keys(pods), func(a, b *podClass) int { return cmp.Compare(a.Number, b.Number) }) {
		sum := demand.Demand{}
		sum.Add(k.minDemand, pods[k])
		groups.add(k.options, sum)
		cost.Add(k.cost, pods[k])
	}
	bound := groups.bound()
	for _, price := range cost {
		bound.Price = max(bound.Price, math.Floor(price*100+rounding)/100)
	}
	return bound
}

// groups are sets of pods that may share nodes.
type groups struct {
	// of is the group of each instance type, and sums are the demands of groups.
	of   map[*newnodes.Option]int
	sums []demand.Demand
}

// add puts pods into the group of their instance types, merging those types' groups into one.
func (g *groups) add(types []*newnodes.Option, d demand.Demand) {
	into := len(g.sums)
	g.sums = append(g.sums, maps.Clone(d))
	for _, it := range types {
		old, known := g.of[it]
		if known && old != into {
			g.sums[into].Add(g.sums[old], 1)
			g.sums[old] = nil
			for other, group := range g.of {
				if group == old {
					g.of[other] = into
				}
			}
		}
		g.of[it] = into
	}
}

// rounding keeps floating-point errors from adding a node.
const rounding = 1e-6

func (g *groups) bound() model.LowerBound {
	var bound model.LowerBound
	var because []string
	for _, sum := range g.sums {
		if sum == nil {
			continue
		}
		nodes, scarcest := 1, ""
		for _, dimension := range slices.Sorted(maps.Keys(sum)) {
			if n := int(math.Ceil(sum[dimension] - rounding)); n > nodes || n == nodes && scarcest == "" {
				nodes, scarcest = n, dimension
			}
		}
		bound.Nodes += nodes
		if scarcest != "" && !slices.Contains(because, scarcest) {
			because = append(because, scarcest)
		}
	}
	bound.Because = strings.Join(because, ", ")
	return bound
}
