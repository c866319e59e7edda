package preempt

import (
	"context"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/internal/reservation"
)

// doubtTime is how long checks must find no room before an attempt that has had victims is given up.
// While claims are deallocated and partitions return, the objects of a node do not agree.
const doubtTime = 15 * time.Second

// checked is what a check has taken into account.
type checked struct {
	// known are the pods on the node and those that it is reserved for.
	known   map[types.UID]bool
	waiting []types.UID
}

func (r *reserved) snapshot() *checked {
	c := &checked{known: map[types.UID]bool{}}
	for _, pod := range slices.Concat(r.Pods, r.Named) {
		c.known[pod.UID] = true
	}
	for _, pod := range r.waiting {
		c.waiting = append(c.waiting, pod.UID)
	}
	return c
}

// outdated says whether a pod has come that may have taken the room, or other pods wait for the
// victims that are left.
func (c *checked) outdated(r *reserved) bool {
	now := r.snapshot()
	stranger := slices.ContainsFunc(r.Pods, func(pod *corev1.Pod) bool { return !c.known[pod.UID] })
	return stranger || len(r.left) > 0 && !slices.Equal(c.waiting, now.waiting)
}

// Check returns the evictions that make the pods of a reservation fit, or ends the attempts of those
// that they would not help. The snapshot must have the site's objects, and the node's slices, claims
// and disruption budgets as the API server has them. Each step depends on those before it.
func (p *Preemptor) Check(ctx context.Context, c *Cluster, site Site) ([]Step, error) {
	record, held := reservation.Held(site.Node)
	if !held {
		return nil, nil
	}
	r := p.read(site, record)
	victims, ends, err := r.search(ctx, c)
	if err != nil || len(ends) > 0 {
		return r.doubt(ends, err)
	}
	r.doubted = time.Time{}
	all := slices.Concat(slices.Collect(maps.Values(victims))...)
	if len(all) == 0 {
		r.checked = r.snapshot()
		return nil, nil
	}
	var steps []Step
	if deadline := deadlineFor(site.Now, all); deadline.Sub(record.Deadline) > evictTime {
		record.Deadline = deadline // The evictions are late, as after a restart.
		if steps, err = (Step{}).writing(site.Node, record); err != nil {
			return nil, err
		}
	}
	for _, pod := range r.waiting {
		steps = append(steps, evictions(site.Node, pod, victims[pod.UID])...)
	}
	steps[len(steps)-1].completes = r.snapshot()
	return steps, nil
}

// search returns the victims of each pod that gets room on the node, and the ends of the others.
func (r *reserved) search(ctx context.Context, c *Cluster) (victims map[types.UID][]*corev1.Pod, ends map[types.UID]end, _ error) {
	s, err := r.newSearch(ctx, c, map[string]bool{r.Node.Name: true})
	if err != nil {
		return nil, nil, err
	}
	victims, ends, s.victims = map[types.UID][]*corev1.Pod{}, map[types.UID]end{}, r.left
	// Until a victim has begun to end, room that has come free elsewhere is better.
	if len(r.left) < len(victimsOf(r.record)) || len(r.left) == 0 {
		s.node = r.Node.Name
	}
	for _, pod := range r.waiting {
		found, _, err := s.find(ctx, pod)
		switch {
		case err != nil:
			return nil, nil, err
		case found == nil || found.Assumed && len(found.Pods) > 0:
			ends[pod.UID] = end{Lost, "the pod would no longer fit there without the pods that were chosen, or one of those may no longer be evicted"}
			continue
		case found.Node != r.Node.Name, c.Provisioned[pod.UID] && s.node == "":
			ends[pod.UID] = end{result: Unneeded}
		}
		if victims[pod.UID], err = s.take(ctx, pod, found); err != nil {
			return nil, nil, err
		}
	}
	return victims, ends, nil
}

// doubt ends attempts for which nobody has been evicted at once, and the others after doubtTime.
func (r *reserved) doubt(ends map[types.UID]end, err error) ([]Step, error) {
	if r.doubted.IsZero() {
		r.doubted = r.Now
	}
	if r.Now.Sub(r.doubted) < doubtTime {
		maps.DeleteFunc(ends, func(uid types.UID, _ end) bool { return r.begun[uid] })
	}
	if len(ends) == 0 {
		return nil, err
	}
	return r.end(ends)
}

// evictions tries each eviction before it makes the first.
func evictions(node *corev1.Node, pod *corev1.Pod, victims []*corev1.Pod) (steps []Step) {
	for _, victim := range victims {
		steps = append(steps, Step{Node: node, Evict: victim, For: pod, DryRun: true})
	}
	for i, victim := range victims {
		step := Step{Node: node, Evict: victim, For: pod, Events: []Event{preempted(victim, pod)}}
		if i == len(victims)-1 {
			step.Events = append(step.Events, preempting(pod, node.Name, victims))
		}
		steps = append(steps, step)
	}
	return steps
}
