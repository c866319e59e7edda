package preempt

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/internal/reservation"
	"apportion.dev/apportion/pkg/plan/simulate"
)

const (
	// settleTime lets pods be bound that kube-scheduler chose the node for before it saw the taint.
	settleTime = time.Second
	// A reservation is looked at again after activeInterval while something is to be done, and after
	// waitInterval while it waits for its pods. Failures are looked at after idleInterval.
	activeInterval = time.Second
	waitInterval   = 3 * time.Second
	idleInterval   = time.Minute
	// watchTime is how long a reservation with victims left is watched without a break before its
	// deadline counts. After an outage, the same set is then finished and no other begun.
	watchTime = 30 * time.Second
)

// watch is what this process has seen of a reservation.
type watch struct {
	value string
	// since is when it has been watched without a break, and seen when it was last.
	since, seen time.Time
	// deadline is the recorded one, and limit the latest that can be true by this clock.
	deadline, limit time.Time
	// begun has the pods that wait, and says for each whether one of its victims has begun to end.
	begun map[types.UID]bool
	// checked is nil until a check has found nothing left to evict.
	checked *checked
	// doubted is since when checks find no room, and idle since when there is nothing to wait for.
	doubted, idle time.Time
	// errors counts the failed writes to each pod, and refusals has what ends the attempts of pods.
	errors   map[types.UID]int
	refusals map[types.UID]string
}

// Next is what [Preemptor.Follow] found to do.
type Next struct {
	// Steps are followed by another call of Follow.
	Steps []Step
	// Check says to call [Preemptor.Check].
	Check bool
	// Again is when Follow is due even if the node and its pods do not change; zero for never.
	Again time.Time
}

// Names returns the pods that a [Site] needs.
func Names(node *corev1.Node) (names []types.NamespacedName) {
	record, err := reservation.Read(node)
	if err != nil {
		return nil
	}
	for _, entry := range record.Pods {
		names = append(names, types.NamespacedName{Namespace: entry.Namespace, Name: entry.Name})
	}
	if len(names) > 0 {
		return names
	}
	for _, f := range record.Failures {
		names = append(names, types.NamespacedName{Namespace: f.Namespace, Name: f.Name})
	}
	return names
}

// Forget is called for a node that is gone.
func (p *Preemptor) Forget(node string) { delete(p.watches, node) }

// Follow takes the reservation of a node a step further, and removes what is no longer needed. A
// record that cannot be read is removed with its taint; the error then says what was wrong with it.
func (p *Preemptor) Follow(site Site) (Next, error) {
	record, err := reservation.Read(site.Node)
	if err != nil {
		p.Forget(site.Node.Name)
		return Next{Steps: []Step{{Node: site.Node, Write: reservation.Release(site.Node)}}}, err
	}
	if len(record.Pods) == 0 {
		p.Forget(site.Node.Name)
		return tidy(site, record)
	}
	r := p.read(site, record)
	if ends := r.ends(); len(ends) > 0 || len(r.waiting) == 0 {
		steps, err := r.end(ends)
		return Next{Steps: steps}, err
	}
	next := Next{Steps: r.tolerations(), Again: site.Now.Add(activeInterval)}
	if r.checked != nil && r.checked.outdated(r) {
		r.checked = nil
	}
	if r.checked != nil {
		next.Again = site.Now.Add(waitInterval)
	} else if len(next.Steps) == 0 {
		next.Check = site.Now.Sub(r.since) >= settleTime
	}
	return next, nil
}

// tidy removes a taint without pods, and the failures of pods that no longer wait.
func tidy(site Site, record reservation.Record) (Next, error) {
	named, before := byUID(site.Named), len(record.Failures)
	record.Failures = slices.DeleteFunc(record.Failures, func(f reservation.Failure) bool {
		return named[f.UID] == nil || !simulate.Pending(named[f.UID])
	})
	switch {
	case !reservation.Marked(site.Node):
		return Next{}, nil
	case before > 0 && len(record.Failures) == before && !reservation.Tainted(site.Node):
		return Next{Again: site.Now.Add(idleInterval)}, nil
	}
	steps, err := Step{}.writing(site.Node, record)
	return Next{Steps: steps}, err
}

// reserved is a reservation at one moment.
type reserved struct {
	*Preemptor
	*watch
	Site
	record reservation.Record
	// named are the pods of the record that exist, and waiting those of them that are pending, in order.
	named   map[types.UID]*corev1.Pod
	waiting []*corev1.Pod
	// left are the victims that have not begun to end.
	left map[types.UID]bool
}

func (p *Preemptor) read(site Site, record reservation.Record) *reserved {
	now, w := site.Now, p.watches[site.Node.Name]
	if w == nil || w.value != record.Value {
		w = &watch{value: record.Value, errors: map[types.UID]int{}, refusals: map[types.UID]string{}}
		p.watches[site.Node.Name] = w
	}
	if now.Sub(w.seen) > watchTime {
		w.since = now
	}
	if !w.deadline.Equal(record.Deadline) {
		w.deadline, w.limit = record.Deadline, now.Add(evictTime+maxGrace+bindTime)
	}
	w.seen, w.begun = now, map[types.UID]bool{}
	r := &reserved{Preemptor: p, watch: w, Site: site, record: record, named: byUID(site.Named), left: map[types.UID]bool{}}
	victims, busy := victimsOf(record), w.checked == nil
	for _, pod := range site.Pods {
		if victims[pod.UID] && standing(pod) {
			r.left[pod.UID] = true
		}
		busy = busy || pod.DeletionTimestamp != nil
	}
	if busy || w.idle.IsZero() {
		w.idle = now
	}
	for _, entry := range record.Pods {
		if pod := r.named[entry.UID]; pod != nil && simulate.Pending(pod) {
			r.waiting = append(r.waiting, pod)
			w.begun[pod.UID] = slices.ContainsFunc(entry.Victims, func(uid types.UID) bool { return !r.left[uid] })
		}
	}
	return r
}

// ends returns the waiting pods whose attempts are over.
func (r *reserved) ends() map[types.UID]end {
	_, held := reservation.Held(r.Node)
	watched := len(r.left) == 0 || r.Now.Sub(r.since) >= watchTime
	overdue := watched && (r.Now.After(r.deadline) || r.Now.After(r.limit) || r.Now.Sub(r.idle) >= bindTime)
	ends := map[types.UID]end{}
	for _, pod := range r.waiting {
		switch {
		case r.options.DryRun, !Waits(pod, r.Node.Name), !entitled(pod), r.reservedElsewhere(pod.UID):
			ends[pod.UID] = end{result: Unneeded}
		case r.refusals[pod.UID] != "":
			ends[pod.UID] = end{Refused, r.refusals[pod.UID]}
		case !held:
			ends[pod.UID] = end{Lost, "its taint was removed"}
		case overdue && slices.ContainsFunc(r.Pods, func(pod *corev1.Pod) bool { return pod.DeletionTimestamp != nil }):
			ends[pod.UID] = end{Expired, "pods there are still terminating"}
		case overdue:
			ends[pod.UID] = end{Expired, "kube-scheduler has not bound the pod in time"}
		}
	}
	return ends
}

// reservedElsewhere says whether another node has the better claim to a pod. A write that timed out
// can take effect after the pod has got a second reservation.
func (r *reserved) reservedElsewhere(uid types.UID) bool {
	for node, other := range r.watches {
		begun, listed := other.begun[uid]
		if listed && other != r.watch && (begun && !r.begun[uid] || begun == r.begun[uid] && node < r.Node.Name) {
			return true
		}
	}
	return false
}

// tolerations has a step for each pod that lacks the toleration. That is the only write to a pod, as
// each one may cost it an attempt of kube-scheduler and a longer back-off.
func (r *reserved) tolerations() (steps []Step) {
	for _, pod := range r.waiting {
		if toleration := r.record.Toleration(); !slices.Contains(pod.Spec.Tolerations, toleration) {
			more := *pod
			more.Spec.Tolerations = append(slices.Clip(more.Spec.Tolerations), toleration)
			steps = append(steps, Step{Node: r.Node, Tolerate: &more})
		}
	}
	return steps
}
