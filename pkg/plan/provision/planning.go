package provision

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/protocol/kubescheduler"
)

const (
	// podTimeLimit is how long one plan may take for one class of pods, unless the options say.
	podTimeLimit = 2 * time.Second
	// slowPause is how long a workload that took longer is left out of plans, and slowNamespacePause
	// how long the other pods of its namespace are, as the next ones may be as slow.
	slowPause          = 10 * time.Minute
	slowNamespacePause = 30 * time.Second
)

// Planning is one plan, which may take long. Between [Provisioner.BeginPlan] and
// [Provisioner.EndPlan] the Provisioner can follow its NodeClaims, but not begin another plan.
type Planning struct {
	round *round
	// seen are the Events of the snapshot that the plan began with.
	seen []Step
	err  error
}

// Plan finds nodes for the pods that wait, or else one node that can go. It needs the whole cluster.
func (p *Provisioner) Plan(ctx context.Context, c *Cluster) ([]Step, error) {
	planning := p.BeginPlan(c)
	planning.Run(ctx)
	return p.EndPlan(planning)
}

// BeginPlan is the first part of [Provisioner.Plan]. The cluster belongs to the plan from then on.
func (p *Provisioner) BeginPlan(c *Cluster) *Planning {
	at := lookAt(c)
	planning := &Planning{seen: p.observe(at)}
	p.batch = batch{seen: p.batch.seen, planned: c.Now}
	p.pauses.forget(c)
	p.noteRefusedPartitions(c)
	p.refusals = slices.DeleteFunc(p.refusals, func(r refusal) bool { return !c.Now.Before(r.until) })
	maps.DeleteFunc(p.intolerant, func(_ types.UID, until time.Time) bool { return !c.Now.Before(until) })
	maps.DeleteFunc(p.slow, func(_ identity, until time.Time) bool { return !c.Now.Before(until) })

	// The round has a Provisioner of its own, without what Follow changes meanwhile.
	own := *p
	own.reserved, own.refusals, own.intolerant, own.slow, own.told = nil, nil, nil, nil, map[types.UID]string{}
	r := newRound(&own, c, at.pending)
	r.toldBefore, r.launching = p.told, len(p.reserved) > 0
	unserved := p.unserved(p.Waiting(&c.Input))
	unserved = p.holdBack(r, unserved)
	own.pauses = p.pauses.with(p.nextRefusals(r, unserved))
	planning.round = r
	return planning
}

// Run makes the plan. It may be called from any goroutine, and stops when ctx ends.
func (p *Planning) Run(ctx context.Context) { p.err = p.round.run(ctx) }

// EndPlan returns those steps of a plan that has run which still hold. There may be some with an error.
func (p *Provisioner) EndPlan(planning *Planning) ([]Step, error) {
	r, steps := planning.round, planning.seen
	if planning.err != nil {
		return steps, planning.err
	}
	p.told = r.told
	for _, pod := range r.timedOut {
		p.slow[workloadOf(pod)], p.slow[identity{Namespace: pod.Namespace}] = p.now.Add(slowPause), p.now.Add(slowNamespacePause)
	}
	for i := range r.steps {
		if claim := cmp.Or(r.steps[i].Create, r.steps[i].Nominate); claim != nil {
			r.steps[i].pods = podsOf(claim, r.pending)
		}
	}
	dropped := p.unaffordable(r)
	for i, step := range r.steps {
		switch {
		case dropped[i], step.Tolerate != nil && !p.mayTolerate(step.Tolerate):
		case step.Nominate != nil && (p.reserved[step.Nominate.Name] == nil || p.reserved[step.Nominate.Name].Failed):
			p.batch.again = true
		default:
			steps = append(steps, step)
		}
	}
	return steps, nil
}

// workloadOf is equal for the pods of one owner and shape.
func workloadOf(pod *corev1.Pod) identity {
	id := identityOf(pod)
	id.Pod = ""
	return id
}

// unserved returns those of the waiting pods for which no node is coming.
func (p *Provisioner) unserved(waiting []*corev1.Pod) []*corev1.Pod {
	served := map[types.UID]bool{}
	for _, l := range p.reserved {
		for _, id := range l.Pods {
			served[id.Pod] = served[id.Pod] || !l.Failed
		}
	}
	return slices.DeleteFunc(slices.Clone(waiting), func(pod *corev1.Pod) bool { return served[pod.UID] })
}

// restraintOf returns the suspect by whose pause and turns a pod is bound, nil if it is free.
func (p *Provisioner) restraintOf(pod *corev1.Pod, pending map[types.UID]*corev1.Pod) (s *suspect, until time.Time) {
	if !slices.ContainsFunc(p.pauses.suspects, func(s *suspect) bool { return s.Namespace == pod.Namespace }) {
		return nil, until
	}
	id := identityOf(pod)
	if s = p.pauses.suspectOf(id, pending); s == nil || s.Excused {
		return nil, until
	}
	if s.sameOwner(id) && !s.sameShape(id) && pending[s.Pod] == nil && s.Changes < freeChanges {
		return s, until // Somebody may have corrected it.
	}
	return s, p.pauses.until(s)
}

// trials are the suspects for which a machine is under way, and whether a pod still waits for it.
func (p *Provisioner) trials(pending map[types.UID]*corev1.Pod) map[*suspect]bool {
	trials := map[*suspect]bool{}
	for _, l := range p.reserved {
		for _, id := range l.Pods {
			if s := p.pauses.suspectOf(id, pending); s != nil && !l.Failed {
				trials[s] = trials[s] || pending[id.Pod] != nil
			}
		}
	}
	return trials
}

// mustWait says whether another machine is under way for a suspect, or for one it takes turns with.
func mustWait(s *suspect, trials map[*suspect]bool) bool {
	for other := range trials {
		if s.takesTurnsWith(other) {
			return true
		}
	}
	return false
}

// holdBack keeps the pods out of a round that may get no machine now, and returns the others.
func (p *Provisioner) holdBack(r *round, pods []*corev1.Pod) []*corev1.Pod {
	trials := p.trials(r.pending)
	return slices.DeleteFunc(pods, func(pod *corev1.Pod) bool {
		s, until := p.restraintOf(pod, r.pending)
		awaited, onTrial := trials[s]
		switch {
		case len(p.slow) > 0 && p.now.Before(p.slow[workloadOf(pod)]):
			r.hold(pod, PlanTimedOut, r.tooSlow())
		case p.now.Before(p.slow[identity{Namespace: pod.Namespace}]):
			r.hold(pod, "", "")
		case s == nil:
			return false
		case onTrial && !awaited:
			trials[s] = true
			return false // It can take the place of the pod that the machine was launched for.
		case p.now.Before(until) && s.Pod == pod.UID && until.Equal(s.Until):
			r.hold(pod, "", "") // The failure's Event has told it.
		case p.now.Before(until):
			r.hold(pod, NoNodePlanned, fmt.Sprintf("Earlier nodes for this pod or similar pods failed or went unused, so no node is launched for this pod before %s", until.UTC().Format(time.RFC3339)))
		case mustWait(s, trials) && !kubescheduler.MayBeInGang(pod, kubescheduler.Of(r.cluster.Classes...)):
			r.hold(pod, NoNodePlanned, "Earlier nodes for this pod or similar pods failed or went unused, so this pod waits until the node that is now being launched is in use")
		default:
			return false
		}
		return true
	})
}

// nextRefusals returns the refusals that hold in a round. A plan has one list of offerings, so the
// namespaces with other refusals are left to the next rounds, which follow at once.
func (p *Provisioner) nextRefusals(r *round, pods []*corev1.Pod) refusals {
	keys, lists := map[string]string{}, map[string]refusals{}
	for _, pod := range pods {
		if _, known := keys[pod.Namespace]; !known {
			list := p.refusals.of(pod.Namespace)
			keys[pod.Namespace], lists[list.key()] = list.key(), list
		}
	}
	p.turns = slices.DeleteFunc(p.turns, func(key string) bool { _, needed := lists[key]; return !needed })
	if len(p.turns) == 0 {
		p.turns = slices.Sorted(maps.Keys(lists))
	}
	if len(p.turns) == 0 {
		return nil
	}
	turn := p.turns[0]
	p.turns = p.turns[1:]
	p.batch.again = len(p.turns) > 0
	for _, pod := range pods {
		if keys[pod.Namespace] != turn {
			r.deferred[pod.UID] = true
			if message, told := r.toldBefore[pod.UID]; told {
				r.told[pod.UID] = message
			}
		}
	}
	return lists[turn]
}

// unaffordable returns the indexes of the round's steps that would create a NodeClaim too many: each
// suspect gets one machine at a time, and so do those that take turns.
func (p *Provisioner) unaffordable(r *round) map[int]bool {
	dropped, wishes := map[int]bool{}, map[*suspect][]int{}
	for i, step := range r.steps {
		if step.Create == nil {
			continue
		}
		// A pod may narrow an offering to a part that has failed, which the planner does not see.
		dropped[i] = !slices.ContainsFunc(offeringsOf(step.Create), func(key offeringKey) bool {
			return !slices.ContainsFunc(key.andWider(), func(k offeringKey) bool { return r.paused(r.cluster.Now, k) })
		})
		for _, pod := range step.pods {
			s, until := p.restraintOf(pod, r.pending)
			if s != nil && p.now.Before(until) {
				dropped[i] = true
			} else if s != nil && !kubescheduler.MayBeInGang(pod, kubescheduler.Of(r.cluster.Classes...)) && !slices.Contains(wishes[s], i) {
				wishes[s] = append(wishes[s], i)
			}
		}
	}
	// The one that has waited longest goes first, and each time with another of its NodeClaims.
	suspects := slices.SortedStableFunc(slices.Values(p.pauses.suspects), func(a, b *suspect) int { return a.Since.Compare(b.Since) })
	trials, granted := p.trials(r.pending), map[int]bool{}
	for _, s := range suspects {
		own := slices.DeleteFunc(wishes[s], func(i int) bool { return dropped[i] })
		if len(own) > 0 && !mustWait(s, trials) {
			granted[own[max(s.Failures, 0)%len(own)]], trials[s] = true, true
		}
		for _, i := range own {
			dropped[i] = !granted[i]
		}
	}
	for i, step := range r.steps {
		// Pods that were to share a dropped node are planned again without the suspects.
		if dropped[i] && len(granted) > 0 && len(step.pods) > 1 {
			p.batch.again = true
		}
	}
	return dropped
}
