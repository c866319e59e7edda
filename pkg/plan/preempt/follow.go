package preempt

import (
	"cmp"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/reservation"
	"apportion.dev/apportion/pkg/util/podstatus"
)

const (
	// A reservation is looked at again after activeInterval while something is to be done, and after
	// waitInterval while pods end. It is checked, and failures are looked at, after idleInterval.
	activeInterval = time.Second
	waitInterval   = 3 * time.Second
	idleInterval   = time.Minute
	// watchTime is the longest break in watching a reservation after which its time does not start again.
	// After an outage, the same set of victims is then finished and no other begun.
	watchTime = 30 * time.Second
)

// watch is what this process has seen of a node's reservation.
type watch struct {
	// since is when it has been watched without a break, seen when it was last, and checked when it was
	// last checked.
	since, seen, checked time.Time
	// begun has the pods that wait, and says for each whether one of its victims has begun to end.
	begun map[types.UID]bool
	// evicting says that some victims have not.
	evicting bool
	// idle says for each pod since when nothing has happened that it could wait for.
	idle map[types.UID]idleness
	// doubted is since when checks find no room.
	doubted time.Time
	cordonWatch
	// offered is when each pod last had a handover, and handedOver when the last of them ended.
	offered    map[types.UID]time.Time
	handedOver time.Time
	// errors counts the failed writes to each pod, and refusals has what ends the attempts of pods.
	// intolerant are those for which that is their toleration.
	errors     map[types.UID]int
	refusals   map[types.UID]string
	intolerant map[types.UID]bool
}

// idleness is since when so many of the pods that a hold waits for have been there, none within its grace period.
type idleness struct {
	since time.Time
	pods  int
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
// record that cannot be read is removed with its holds; the error then says what was wrong with it.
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
	if ends := r.ends(); len(ends) > 0 {
		steps, err := r.end(ends)
		return Next{Steps: steps}, err
	}
	r.followHandover()
	r.followCordon()
	steps, err := Step{}.writing(site.Now, site.Node, r.record)
	if err != nil { // Its GPUs have names that none can have.
		p.Forget(site.Node.Name)
		return Next{Steps: []Step{{Node: site.Node, Write: reservation.Release(site.Node)}}}, err
	}
	if written := steps[0].Write; !maps.Equal(written.Annotations, site.Node.Annotations) || reservation.Tainted(written) != reservation.Tainted(site.Node) {
		return Next{Steps: steps}, nil
	}
	next := Next{Again: site.Now.Add(activeInterval)}
	switch {
	case r.record.Handover != nil:
	case r.evicting:
		next.Check = r.settled()
	case slices.ContainsFunc(r.record.Pods, func(h reservation.Pod) bool { return r.idle[h.UID].pods == 0 }):
		next.Check = site.Now.Sub(r.handedOver) >= handoverPause
	case !r.NeedsSlices(site.Now, site.Node):
		// A pod that tolerates the cordon may have taken the room, and the rest of it is then held in vain.
		next.Again, next.Check = site.Now.Add(waitInterval), site.Now.Sub(r.checked) >= idleInterval || !r.doubted.IsZero()
	}
	return next, nil
}

// tidy removes a taint or a cordon without pods, and the failures that no longer count.
func tidy(site Site, record reservation.Record) (Next, error) {
	named, before := byUID(site.Named), len(record.Failures)
	record.Failures = slices.DeleteFunc(record.Failures, func(f reservation.Failure) bool {
		return (named[f.UID] == nil || !simulate.Pending(named[f.UID])) && (f.Workload == "" || f.Count == 0 || site.Now.Sub(f.At).Abs() >= failureTime)
	})
	_, cordoned := site.Node.Annotations[reservation.HoldAnnotation]
	switch {
	case !reservation.Marked(site.Node):
		return Next{}, nil
	case before > 0 && len(record.Failures) == before && !reservation.Tainted(site.Node) && !cordoned:
		return Next{Again: site.Now.Add(idleInterval)}, nil
	}
	steps, err := Step{}.writing(site.Now, site.Node, record)
	return Next{Steps: steps}, err
}

// reserved is a reservation at one moment.
type reserved struct {
	*Preemptor
	*watch
	Site
	// record is changed into what is to be written.
	record reservation.Record
	// named are the pods of the record that exist.
	named map[types.UID]*corev1.Pod
	// standing are the pods that holds wait for, and that have not begun to end.
	standing map[types.UID]bool
}

func (p *Preemptor) read(site Site, record reservation.Record) *reserved {
	now, w := site.Now, p.watches[site.Node.Name]
	if w == nil || now.Sub(w.seen) > watchTime {
		w = &watch{
			since: now, checked: now, idle: map[types.UID]idleness{}, offered: map[types.UID]time.Time{},
			errors: map[types.UID]int{}, refusals: map[types.UID]string{}, intolerant: map[types.UID]bool{},
		}
		p.watches[site.Node.Name] = w
	}
	listed := w.begun
	w.seen, w.begun = now, map[types.UID]bool{}
	r := &reserved{Preemptor: p, watch: w, Site: site, record: record, named: byUID(site.Named), standing: map[types.UID]bool{}}
	for i, h := range record.Pods {
		if _, known := listed[h.UID]; !known { // It may have had another hold.
			delete(w.idle, h.UID)
			delete(w.offered, h.UID)
			delete(w.errors, h.UID)
			delete(w.refusals, h.UID)
			delete(w.intolerant, h.UID)
		}
		record.Pods[i].WholeNode, record.Pods[i].Deadline = h.ClosesNode(), cmp.Or(h.Deadline, record.Deadline)
		there, inGrace := 0, false
		for _, pod := range site.Pods {
			// A hold of 5202e85 waits for all pods that are terminating.
			awaited := slices.Contains(h.Victims, pod.UID) || slices.Contains(h.Awaits, pod.UID) || len(h.GPUs) == 0 && pod.DeletionTimestamp != nil
			if !awaited || podstatus.Ended(pod) {
				continue
			}
			if there++; pod.DeletionTimestamp == nil {
				r.standing[pod.UID] = true
			}
			inGrace = inGrace || pod.DeletionTimestamp != nil && now.Before(pod.DeletionTimestamp.Time)
		}
		if idle, known := w.idle[h.UID]; !known || inGrace || idle.pods != there {
			w.idle[h.UID] = idleness{now, there}
		}
		w.begun[h.UID] = slices.ContainsFunc(h.Victims, func(uid types.UID) bool { return !r.standing[uid] })
	}
	w.evicting = len(r.standing) > 0
	return r
}

// ends returns the pods whose attempts are over.
func (r *reserved) ends() map[types.UID]end {
	_, held := reservation.Held(r.Node)
	ends := map[types.UID]end{}
	for _, h := range r.record.Pods {
		pod, idle, limit := r.named[h.UID], r.idle[h.UID], bindTime
		if r.evicting {
			limit += evictTime
		}
		overdue := r.Now.Sub(idle.since) >= limit || h.WholeNode && r.Now.After(h.Deadline) && r.Now.Sub(r.since) >= watchTime
		switch {
		case pod != nil && pod.Spec.NodeName == r.Node.Name:
			ends[h.UID] = end{result: Bound}
		case pod == nil, r.options.DryRun, !Waits(pod, r.Node.Name), r.reservedElsewhere(h.UID):
			ends[h.UID] = end{result: Unneeded}
		case r.refusals[h.UID] != "":
			ends[h.UID] = end{Refused, r.refusals[h.UID]}
		case !held:
			ends[h.UID] = end{Lost, "its taint was removed"}
		case overdue && idle.pods > 0:
			ends[h.UID] = end{Expired, "pods there have not ended in time"}
		case overdue:
			ends[h.UID] = end{Expired, "kube-scheduler has not bound the pod in time"}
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
