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

// suffice says whether some pods may fit on other nodes than their own.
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
	wants, err := a.wantsOn(a.ctx, f, node)
	if a.work.Fail(err) || a.work.Over() || wants.Key == "" || wants.Personal() {
		return ledger.Many
	}
	slots, err := a.ledgerOf(node).Slots(a.ctx, wants)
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
	likeness, i := a.trial.Likeness(r.pod), 0
	if a.ofLikeness[likeness] == nil {
		a.ofLikeness[likeness] = &destinations{next: func() (destination, bool) {
			for {
				to, some := r.ofFamily.at(i)
				if i++; !some || a.trial.Admits(r.pod, to.node.Name) && a.trial.Lacks(r.pod, to.node) == nil {
					return to, some
				}
				a.work.Spend(stepsToRefuse)
			}
		}}
	}
	if r.own = a.ofLikeness[likeness]; j.replacements == nil {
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
		return &family{pod: running, wants: map[string]*ledger.Wants{"": {}}}
	}
	return f
}

// placeReplacements makes the judge accept only sets whose replacements fit. A pod that fits on no other
// node comes back, and so gives back none of its CPU, and of devices only what it can do without.
func (j *judge) placeReplacements() {
	j.moves = map[string][]move{}
	j.problem.Needs = append(j.problem.Needs, j.volumeNeeds(func(pod int32) bool {
		return j.destinationsOf(j.familyOfPod(pod)).suffice(j.node.Name, 1)
	})...)
	j.problem.Refine = func() []cheapest.Need {
		leaves := func(pod int32) bool { return j.replacement(pod).own.suffice(j.node.Name, 1) }
		return append(j.resourceNeeds(leaves), j.volumeNeeds(leaves)...)
	}
}

// volumeNeeds returns what the node's devices lack for the pending pod in total, however they are arranged.
func (j *judge) volumeNeeds(leaves func(pod int32) bool) []cheapest.Need {
	const rounding = 1e-6
	volume := j.problem.Node.Volume(j.problem.Requests)
	if volume == nil {
		return nil
	}
	lacking := volume.Of(j.problem.Requests) - volume.Free - rounding
	if lacking <= 0 {
		return nil
	}
	return []cheapest.Need{j.need(lacking, func(pod int32) float64 {
		if volume.Held[pod] == 0 || leaves(pod) {
			return volume.Held[pod]
		}
		return volume.Held[pod] - volume.Of(j.requests(j.familyOfPod(pod)))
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
