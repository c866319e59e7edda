package preempt

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

// A pod cannot tolerate a cordon, as its claims are immutable. So the node's taint takes the cordon's place
// for the seconds in which kube-scheduler binds the pod. A handover that comes to nothing is undone in the
// opposite order and tried again, so that other pods never wait for long.
const (
	// openTime is how long the cordon is lifted: kube-scheduler's longest back-off. closeTime is how long
	// the taint then waits for the cordon, and handoverPause how long the node is open before the next.
	openTime      = 10 * time.Second
	closeTime     = 3 * time.Second
	handoverPause = 3 * time.Second

	// pluginTime is how long a plugin may take to cordon GPUs. One that does not is older than holds, or its
	// cluster has no device taints, which is taken to be so for uncordonedTime.
	pluginTime     = 20 * time.Second
	uncordonedTime = time.Hour
	// settleTime lets pods be bound that kube-scheduler chose the room for before it saw it closed.
	settleTime = time.Second
	// A cordon is asked for as long as a node allows, and again after renewTime. It so outlasts a restart of
	// the operator, but not its end.
	renewTime = 5 * time.Minute
	holder    = "preemption"
)

// cordonWatch is what was seen of the cordon of some GPUs.
type cordonWatch struct {
	gpus []string
	// asked is since when they are wanted, and closed since when their room is kept; zero if it is not.
	asked, closed time.Time
}

// NeedsSlices says whether the [Site] of a node must have its slices, which are large.
func (p *Preemptor) NeedsSlices(now time.Time, node *corev1.Node) bool {
	record, held := reservation.Held(node)
	w := p.watches[node.Name]
	return held && (w == nil || now.Sub(w.seen) > watchTime || record.Handover != nil || w.closed.IsZero() || !slices.Equal(w.gpus, record.Cordoned()))
}

// followCordon notes when the room is kept. Without a cordon, it has the node's taint do that.
func (r *reserved) followCordon() {
	if gpus := r.record.Cordoned(); r.asked.IsZero() || !slices.Equal(gpus, r.gpus) || r.record.Handover != nil {
		r.cordonWatch = cordonWatch{gpus: gpus, asked: r.Now}
	}
	if !r.closed.IsZero() || r.record.Handover != nil {
		return
	}
	if cordon.InEffect(r.Slices, r.Node.Name, r.gpus) {
		if r.closed = r.Now; len(r.gpus) > 0 {
			delete(r.uncordoned, r.Node.Name)
		}
		return
	}
	if r.Now.Sub(r.asked) >= pluginTime {
		r.uncordoned[r.Node.Name] = r.Now.Add(uncordonedTime)
	}
	if !r.Now.Before(r.uncordoned[r.Node.Name]) {
		return
	}
	if reservation.Tainted(r.Node) && !slices.ContainsFunc(r.record.Pods, func(h reservation.Pod) bool { return !h.WholeNode }) {
		r.closed = r.Now
	}
	latest := r.Now.Add(evictTime + maxGrace + bindTime).UTC().Truncate(time.Second)
	for i := range r.record.Pods {
		h := &r.record.Pods[i]
		if h.WholeNode = true; h.Deadline.After(latest) {
			h.Deadline = latest
		}
	}
}

func (r *reserved) settled() bool { return !r.closed.IsZero() && r.Now.Sub(r.closed) >= settleTime }

// handOver begins the handover to some of the pods whose room is free: to the one that has waited longest
// for one, and to all that ask for the same. Any other might take a part of its room.
func (r *reserved) handOver(ready []reservation.Pod) (steps []Step, _ error) {
	first := slices.MinFunc(ready, func(a, b reservation.Pod) int { return r.offered[a.UID].Compare(r.offered[b.UID]) })
	r.record.Handover = &reservation.Handover{Pods: []types.UID{first.UID}, Since: r.Now.UTC()}
	for _, h := range ready {
		if h.Asks != first.Asks {
			continue
		}
		if r.offered[h.UID] = r.Now; h.UID != first.UID {
			r.record.Handover.Pods = append(r.record.Handover.Pods, h.UID)
		}
		steps = append(steps, r.tolerating(r.named[h.UID], first.UID)...)
	}
	write, err := Step{}.writing(r.Now, r.Node, r.record)
	if err != nil {
		return nil, err
	}
	return append(steps, write...), nil
}

// tolerating has the step that lets a pod into the handover that another leads, unless it has the toleration.
func (r *reserved) tolerating(pod *corev1.Pod, first types.UID) []Step {
	toleration := reservation.Record{Value: string(first)}.Toleration()
	if slices.Contains(pod.Spec.Tolerations, toleration) {
		return nil
	}
	more := *pod
	more.Spec.Tolerations = append(slices.Clip(more.Spec.Tolerations), toleration)
	return []Step{{Node: r.Node, Tolerate: &more}}
}

// followHandover lifts the cordon once the node has its taint, and ends the handover.
func (r *reserved) followHandover() {
	h := r.record.Handover
	if h == nil {
		return
	}
	if !h.Open && !h.Over {
		h.Since = r.Now.UTC()
	}
	age := r.Now.Sub(h.Since).Abs() // Another leader may have had another clock.
	h.Over = h.Over || age >= openTime || !slices.ContainsFunc(r.record.Pods, func(p reservation.Pod) bool { return slices.Contains(h.Pods, p.UID) })
	if h.Open = !h.Over; h.Over && (age >= openTime+closeTime || r.Now.Before(r.uncordoned[r.Node.Name]) || cordon.InEffect(r.Slices, r.Node.Name, r.record.Cordoned())) {
		r.record.Handover, r.handedOver = nil, r.Now
	}
}

// writing returns the step with the write of a record and of its cordon, or an error.
func (s Step) writing(now time.Time, node *corev1.Node, record reservation.Record) (_ []Step, err error) {
	last := record.Deadline
	record.Value, record.Deadline = reservation.Waiting, time.Time{}
	if h := record.Handover; h != nil && len(h.Pods) > 0 {
		record.Value = string(h.Pods[0])
	}
	for _, h := range record.Pods {
		record.Deadline = later(record.Deadline, cmp.Or(h.Deadline, last))
	}
	s.Node = node
	if s.Write, err = reservation.Write(node, record); err != nil {
		return nil, err
	}
	request := cordon.Request{GPUs: record.Cordoned(), Holder: holder, Until: now.Add(cordon.MaxDuration).Truncate(time.Second)}
	if len(request.GPUs) == 0 {
		return []Step{s}, nil
	}
	if old, _ := cordon.HoldOf(node, now); old != nil && request.Until.Sub(old.Until).Abs() < renewTime { // One that cannot be read is replaced.
		request.Until = old.Until
	}
	if s.Write.Annotations[cordon.HoldAnnotation], err = request.Encode(); err != nil {
		return nil, fmt.Errorf("node %s: %w", node.Name, err)
	}
	return []Step{s}, nil
}
