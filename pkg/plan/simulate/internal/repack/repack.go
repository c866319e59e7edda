// Package repack finds the cheapest nodes for a few pods, exactly, by dynamic programming over the
// subsets of the pods. Pods of one kind are interchangeable, so a subset is a count for each kind.
// For more pods it compares several first fits.
//
// It knows sizes and prices, and nothing of Kubernetes. Sizes are estimates: the caller has to check
// the answer, and can rule out what proves wrong.
package repack

import (
	"math"
	"slices"
)

// Problem is a set of pods and the nodes that can be had.
type Problem struct {
	// Pods is how many pods there are of each kind.
	Pods []int
	// Options are sorted by price.
	Options []Option
	// Stocks say how many nodes can be had of the options that are limited.
	Stocks []int
	// Together says whether pods may share any node. If it refuses some, it must refuse more of them.
	Together func(pods []int) bool
}

// Option is a kind of node.
type Option struct {
	Price float64
	// Stock is an index into the problem's Stocks, or Unlimited.
	Stock int
	// Sizes has, for each kind, the fraction of the node that one pod takes in each dimension; nil
	// for a kind that may not go there.
	Sizes [][]float64
	// TooMany are sets of pods that do not fit, whatever their sizes say.
	TooMany [][]int
}

// Unlimited is the stock of an option of which there are any number of nodes.
const Unlimited = -1

// Node is an option, by its index, with the number of its pods of each kind.
type Node struct {
	Option int
	Pods   []int
}

const (
	// rounding keeps floating-point errors from refusing a pod.
	rounding = 1e-6
	// perNode is added to each price, so that fewer nodes win a tie.
	perNode = 1e-9
	// maxOfStock is the most nodes that are taken from one stock.
	maxOfStock = 16
	none       = -1
)

// Exact says whether there are so few subsets that [Solve] tries them all: up to nine pods of
// different kinds, or 198 of one.
func Exact(pods []int) bool {
	const maxSteps = 20_000
	steps := 1.0 // pairs of a subset and a part of it
	for _, n := range pods {
		steps *= float64(n+1) * float64(n+2) / 2
	}
	return steps <= maxSteps
}

// Solve returns cheap nodes that hold all pods, nil if it finds none. work counts its steps.
func Solve(p Problem) (nodes []Node, work int) {
	if !Exact(p.Pods) {
		return firstFit(p)
	}
	s := newSolver(p)
	rounds := []round{s.extend(nil, s.cheapest(Unlimited))}
	for stock, left := range p.Stocks {
		options := s.cheapest(stock)
		for range min(left, maxOfStock) {
			last := rounds[len(rounds)-1]
			next := s.extend(last.price, options)
			if slices.Equal(next.price, last.price) {
				break
			}
			rounds = append(rounds, next)
		}
	}
	set := s.subsets - 1
	if math.IsInf(rounds[len(rounds)-1].price[set], 1) {
		return nil, s.work
	}
	for i := len(rounds) - 1; set > 0; i = max(0, i-1) {
		if part := rounds[i].part[set]; part > 0 {
			nodes, set = append(nodes, Node{rounds[i].options[part], s.counts(part)}), set-part
		}
	}
	return nodes, s.work
}

// solver numbers subsets in a mixed radix, with one digit for each kind.
type solver struct {
	Problem
	strides       []int
	subsets, work int
}

func newSolver(p Problem) *solver {
	s := &solver{Problem: p, subsets: 1}
	for _, n := range p.Pods {
		s.strides, s.subsets = append(s.strides, s.subsets), s.subsets*(n+1)
	}
	return s
}

func (s *solver) counts(set int) []int {
	counts := make([]int, len(s.Pods))
	for kind, n := range s.Pods {
		counts[kind] = set / s.strides[kind] % (n + 1)
	}
	return counts
}

// cheapest returns for each subset the first option of a stock that holds it on one node, or none.
func (s *solver) cheapest(stock int) []int {
	options := make([]int, s.subsets)
	for set := 1; set < s.subsets; set++ {
		counts, from := s.counts(set), 0
		for kind, n := range counts { // What does not hold a part does not hold the whole.
			if n == 0 {
				continue
			}
			if ofPart := options[set-s.strides[kind]]; ofPart == none {
				from = len(s.Options)
			} else {
				from = max(from, ofPart)
			}
		}
		options[set] = none
		if from == len(s.Options) || !s.Together(counts) {
			continue
		}
		for i := from; i < len(s.Options) && options[set] == none; i++ {
			if s.work += len(counts); s.Options[i].Stock == stock && s.Options[i].holds(counts) {
				options[set] = i
			}
		}
	}
	return options
}

func (o *Option) holds(pods []int) bool {
	var buffer [16]float64
	sums := buffer[:0]
	for kind, n := range pods {
		if n == 0 {
			continue
		}
		if o.Sizes[kind] == nil {
			return false
		}
		for dimension, size := range o.Sizes[kind] {
			if dimension == len(sums) {
				sums = append(sums, 0)
			}
			if sums[dimension] += float64(n) * size; sums[dimension] > 1+rounding {
				return false
			}
		}
	}
	return !slices.ContainsFunc(o.TooMany, func(refused []int) bool { return includes(pods, refused) })
}

func includes(pods, part []int) bool {
	for kind, n := range part {
		if pods[kind] < n {
			return false
		}
	}
	return true
}

// round has for each subset the lowest price, and the part that goes on the node which the round
// adds; 0 if it adds none. options are those of the parts.
type round struct {
	price         []float64
	part, options []int
}

// extend adds at most one node to the solutions that have the prices before. Without those, it uses
// any number of nodes.
func (s *solver) extend(before []float64, options []int) round {
	r := round{price: slices.Clone(before), part: make([]int, s.subsets), options: options}
	if before == nil {
		r.price = slices.Repeat([]float64{math.Inf(1)}, s.subsets)
		r.price[0], before = 0, r.price
	}
	digits := make([]int, len(s.Pods))
	for set := 1; set < s.subsets; set++ {
		counts := s.counts(set)
		for part := s.nextPart(0, digits, counts); part > 0; part = s.nextPart(part, digits, counts) {
			if s.work++; options[part] == none {
				continue
			}
			if price := before[set-part] + s.Options[options[part]].Price + perNode; price < r.price[set]-perNode/2 {
				r.price[set], r.part[set] = price, part
			}
		}
	}
	return r
}

// nextPart counts through the parts of a subset. After the last, part and digits are zero again.
func (s *solver) nextPart(part int, digits, counts []int) int {
	for kind := range digits {
		if digits[kind] < counts[kind] {
			digits[kind]++
			return part + s.strides[kind]
		}
		part, digits[kind] = part-digits[kind]*s.strides[kind], 0
	}
	return 0
}
