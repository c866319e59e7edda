package room

import (
	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/room/internal/cheapest"
	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// destinations are the nodes that may have room for some replacements, by name. They are found as they
// are needed, for which the trial must be in the question's base state.
type destinations struct {
	found []destination
	// next returns the next one, or false.
	next func() (destination, bool)
}

// destination is a node that has room for at most some pods.
type destination struct {
	node  *corev1.Node
	slots int
}

func (d *destinations) at(i int) (destination, bool) {
	for i >= len(d.found) {
		more, some := d.next()
		if !some {
			return destination{}, false
		}
		d.found = append(d.found, more)
	}
	return d.found[i], true
}

// suffice says whether some pods may fit on other nodes than their own. Slots never count too few, so
// false is certain.
func (d *destinations) suffice(home string, pods int) bool {
	for i := 0; pods > 0; i++ {
		to, some := d.at(i)
		if !some {
			return false
		}
		if to.node.Name != home {
			pods -= to.slots
		}
	}
	return true
}

// destinationsOf returns the nodes that may have free devices for a family.
func (a *attempt) destinationsOf(f *family) *destinations {
	if known := a.ofFamily[f.key]; known != nil {
		return known
	}
	rest := a.nodes
	a.ofFamily[f.key] = &destinations{next: func() (destination, bool) {
		for len(rest) > 0 {
			node := rest[0]
			if rest = rest[1:]; a.awaited[node.Name] {
				continue
			}
			if slots := a.slots(f, node); slots > 0 {
				return destination{node, slots}, true
			}
		}
		return destination{}, false
	}}
	return a.ofFamily[f.key]
}

// slots is any number where it would take too long to tell.
func (a *attempt) slots(f *family, node *corev1.Node) int {
	a.work.Spend(stepsToCountSlots)
	podRequests, err := a.podRequestsOn(a.ctx, f, node)
	if a.work.Fail(err) || a.work.Over() || podRequests.Key == "" || podRequests.PerDevice() {
		return ledger.Many
	}
	slots, err := a.ledgerOf(node).Slots(a.ctx, podRequests)
	a.work.Fail(err)
	return slots
}

// replacement is the pod that would replace one that moves.
type replacement struct {
	of     int32
	pod    *corev1.Pod
	family *family
	// ofFamily are the destinations by its devices alone, and own those that also admit it. Replacements
	// are interchangeable if own is the same.
	ofFamily, own *destinations
	// dependent says that it may fit only once others are placed.
	dependent bool
}

func (j *judge) replacement(pod int32) *replacement {
	if known := j.replacements[pod]; known != nil {
		return known
	}
	j.work.Spend(stepsToReadPod)
	a, running := j.attempt, j.problem.Node.Pods[pod].Pod
	r := &replacement{of: pod, pod: a.trial.Replacement(running), family: j.familyOfPod(pod), dependent: simulate.DependsOnOtherPods(running)}
	r.ofFamily = a.destinationsOf(r.family)
	class, i := a.trial.Likeness(r.pod), 0
	if a.ofClass[class] == nil {
		a.ofClass[class] = &destinations{next: func() (destination, bool) {
			for {
				to, some := r.ofFamily.at(i)
				if i++; !some || a.trial.Admits(r.pod, to.node.Name) && a.trial.Lacks(r.pod, to.node) == nil {
					return to, some
				}
				a.work.Spend(stepsToRefuse)
			}
		}}
	}
	if r.own = a.ofClass[class]; j.replacements == nil {
		j.replacements = map[int32]*replacement{}
	}
	j.replacements[pod] = r
	return r
}

// familyOfPod returns that of a pod's replacement; after an error, one that wants nothing.
func (j *judge) familyOfPod(pod int32) *family {
	running := j.problem.Node.Pods[pod].Pod
	f, err := j.familyOf(j.ctx, running)
	if j.work.Fail(err) {
		return &family{pod: running, podRequests: map[string]*ledger.PodRequests{"": {}}}
	}
	return f
}

// placeReplacements makes the judge accept only sets whose replacements fit. A pod that fits on no other
// node comes back, and so gives back none of its CPU, and of devices only what it can do without.
func (j *judge) placeReplacements() {
	j.moves = map[string][]move{}
	j.problem.Deficits = append(j.problem.Deficits, j.fractionDeficits(func(pod int32) bool {
		return j.destinationsOf(j.familyOfPod(pod)).suffice(j.node.Name, 1)
	})...)
	j.problem.Refine = func() []cheapest.Deficit {
		leaves := func(pod int32) bool { return j.replacement(pod).own.suffice(j.node.Name, 1) }
		return append(j.resourceDeficits(leaves), j.fractionDeficits(leaves)...)
	}
}

// fractionDeficits returns what the node's devices lack for the pending pod in total, however they are arranged.
func (j *judge) fractionDeficits(leaves func(pod int32) bool) []cheapest.Deficit {
	const rounding = 1e-6
	fraction := j.problem.Node.Fraction(j.problem.Requests)
	if fraction == nil {
		return nil
	}
	lacking := fraction.Of(j.problem.Requests) - fraction.Free - rounding
	if lacking <= 0 {
		return nil
	}
	return []cheapest.Deficit{j.deficit(lacking, func(pod int32) float64 {
		if fraction.Held[pod] == 0 || leaves(pod) {
			return fraction.Held[pod]
		}
		return fraction.Held[pod] - fraction.Of(j.requests(j.familyOfPod(pod)))
	})}
}

// Regains implements [cheapest.Judge].
func (j *judge) Regains(pod int32) bool {
	return j.problem.Node.Pods[pod].Serves(j.requests(j.familyOfPod(pod)))
}

// Returning implements [cheapest.Judge].
func (j *judge) Returning(gone []int32) (requests []*ledger.Request, possible bool) {
	if j.moves == nil {
		return nil, true
	}
	j.work.Spend(len(gone))
	// The other nodes have slots for only so many pods of a class, and of a family. A pod beyond those must
	// come back to this node.
	var r *replacement
	var ownSlot, leaves bool
	leaving := map[*destinations]int{}
	for _, pod := range gone {
		r = j.replacement(pod)
		ownSlot = r.own.suffice(j.node.Name, leaving[r.own]+1)
		if leaves = ownSlot && r.ofFamily.suffice(j.node.Name, leaving[r.ofFamily]+1); leaves {
			leaving[r.own]++
			leaving[r.ofFamily]++
		}
	}
	switch {
	case r.family.problem != "" || !ownSlot && !j.trial.Admits(r.pod, j.node.Name):
		return nil, false
	case leaves:
		return nil, true
	}
	return j.requests(r.family), true
}
