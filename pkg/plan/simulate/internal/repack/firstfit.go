package repack

import (
	"math"
	"slices"
)

// firstFit is for problems with too many subsets. For each option it fills nodes that may grow to
// that option's price, and it returns the cheapest of these plans. It takes nothing from stocks.
func firstFit(p Problem) (best []Node, work int) {
	s, lowest := &solver{Problem: p}, math.Inf(1)
	for last, o := range p.Options {
		if o.Stock != Unlimited || last+1 < len(p.Options) && p.Options[last+1].Price == o.Price && p.Options[last+1].Stock == Unlimited {
			continue
		}
		nodes, price := s.fill(last), 0.0
		for _, node := range nodes {
			price += p.Options[node.Option].Price + perNode
		}
		if nodes != nil && price < lowest {
			best, lowest = nodes, price
		}
	}
	return best, s.work
}

// fill puts each pod on the first node that has room with an option up to the last, or else on a
// node of its own with any option. It returns nil if a pod fits nowhere.
func (s *solver) fill(last int) (nodes []Node) {
	for kind, n := range s.Pods {
		i := 0 // A node that had no room for one pod has none for the next.
		for range n {
			for i < len(nodes) && !s.add(&nodes[i], kind, last) {
				i++
			}
			if i < len(nodes) {
				continue
			}
			nodes = append(nodes, Node{Pods: make([]int, len(s.Pods))})
			if !s.add(&nodes[i], kind, len(s.Options)-1) {
				return nil
			}
		}
	}
	return nodes
}

// add puts a pod on a node, which may grow to the last option for it.
func (s *solver) add(node *Node, kind, last int) bool {
	pods := slices.Clone(node.Pods)
	pods[kind]++
	for i := node.Option; i <= max(last, node.Option); i++ {
		if s.work += len(pods); s.Options[i].Stock != Unlimited || !s.Options[i].holds(pods) {
			continue
		}
		if !s.Together(pods) {
			return false
		}
		node.Option, node.Pods = i, pods
		return true
	}
	return false
}
