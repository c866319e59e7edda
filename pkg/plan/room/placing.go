package room

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// move is the place of one pod's replacement.
type move struct {
	pod int32
	fit *simulate.Fit
}

// placing looks for an order of replacements, and a node for each, in which they all fit. Devices are
// taken by first fit, so the order matters.
type placing struct {
	*judge
	made []move
	// failed are the states from which the rest did not fit. They hold for one set of pods, for which each
	// try makes a new placing.
	failed map[string]bool
}

// prepare returns the replacements of some pods with all their destinations, those with the fewest first.
func (j *judge) prepare(gone []int32) []*replacement {
	all := make([]*replacement, len(gone))
	for i, pod := range gone {
		all[i] = j.replacement(pod)
		all[i].ofFamily.at(math.MaxInt)
	}
	slices.SortStableFunc(all, func(a, b *replacement) int { return cmp.Compare(len(a.ofFamily.found), len(b.ofFamily.found)) })
	return all
}

// fits yields the places that a replacement has now, its own node first.
func (p *placing) fits(r *replacement) iter.Seq[*simulate.Fit] {
	return func(yield func(*simulate.Fit) bool) {
		visit := func(node string) bool {
			if p.work.Over() {
				return false
			}
			fit := p.try(r.pod, node)
			return fit.Verdict != simulate.Fits || yield(fit)
		}
		if !visit(p.node.Name) {
			return
		}
		for _, to := range r.ofFamily.found {
			if to.node != p.node && !visit(to.node.Name) {
				return
			}
		}
	}
}

func (p *placing) fitsNowhere(r *replacement) bool {
	for range p.fits(r) {
		return false
	}
	return true
}

// place says whether the rest fit, and leaves them in place if so.
func (p *placing) place(rest []*replacement) bool {
	if len(rest) == 0 {
		return true
	}
	state := p.state()
	if p.failed[state] {
		return false
	}
	p.failed[state] = true
	if slices.ContainsFunc(rest, func(r *replacement) bool { return r.dependent }) {
		return p.placeInAnyOrder(rest)
	}
	// Nodes do not depend on each other. So either the first pod is the next on its node, or another pod
	// comes before it there.
	var nodes []string
	for fit := range p.fits(rest[0]) {
		if p.step(rest, 0, fit) {
			return true
		}
		// Room only shrinks as replacements are placed, so one that fits nowhere now never will.
		if nodes = append(nodes, fit.Node); len(nodes) == 1 && slices.ContainsFunc(rest[1:], p.fitsNowhere) {
			return false
		}
	}
	for i := 1; i < len(rest); i++ {
		for _, node := range nodes {
			if repeats(rest, i) || p.work.Over() {
				break
			}
			if fit := p.try(rest[i].pod, node); fit.Verdict == simulate.Fits && p.step(rest, i, fit) {
				return true
			}
		}
	}
	return false
}

func (p *placing) placeInAnyOrder(rest []*replacement) bool {
	for i := range rest {
		if repeats(rest, i) {
			continue
		}
		for fit := range p.fits(rest[i]) {
			if p.step(rest, i, fit) {
				return true
			}
		}
	}
	return false
}

// repeats says whether an earlier replacement is interchangeable with one.
func repeats(rest []*replacement, i int) bool {
	return slices.ContainsFunc(rest[:i], func(r *replacement) bool { return r.own == rest[i].own })
}

// step places one replacement and then the others, or none.
func (p *placing) step(rest []*replacement, i int, fit *simulate.Fit) bool {
	before := p.trial.Mark()
	p.work.Spend(stepsToRemove)
	p.made = append(p.made, move{rest[i].of, fit})
	if !p.work.Fail(p.trial.Place(fit)) && p.place(slices.Concat(rest[:i], rest[i+1:])) {
		return true
	}
	p.made = p.made[:len(p.made)-1]
	p.trial.Undo(before)
	return false
}

// state is equal if the same kinds of replacements have the same devices on the same nodes.
func (p *placing) state() string {
	parts := make([]string, len(p.made))
	for i, m := range p.made {
		parts[i] = fmt.Sprintf("%p %s", p.replacement(m.pod).own, m.fit.Node)
		for _, claim := range m.fit.Claims {
			for _, d := range claim.Devices {
				parts[i] += " " + d.Request + "/" + d.Driver + "/" + d.Pool + "/" + d.Device
			}
		}
	}
	p.work.Spend(4 * len(parts))
	slices.Sort(parts)
	return fmt.Sprintf("%q", parts)
}
