package preempt

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

// searchTime limits each search for one pod.
const searchTime = 3 * time.Second

// search finds room that can be held.
type search struct {
	*room.Search
	p    *Preemptor
	now  time.Time
	pods map[types.UID]*corev1.Pod
	// asked is the question that the room's callbacks answer for.
	asked question
}

// question is the search for one pod, and what narrows it.
type question struct {
	pod *corev1.Pod
	// node is the only one, unless it is empty.
	node string
	// victims are the only ones, and awaited the only terminating pods that count, unless they are nil.
	victims, awaited map[types.UID]bool
	// failure is the last of the pod's workload.
	failure reservation.Failure
	// takesOver lets it have the room that is held for pods of lower priority.
	takesOver bool
	// victimsWithin and awaitedWithin leave out the pods that take longer to end, unless they are 0.
	victimsWithin, awaitedWithin time.Duration
}

// choice is room for a pod.
type choice struct {
	*room.Room
	gpus             []string
	victims, awaited []*corev1.Pod
	// free says that the pod fits now, and wholeNode that only the node's taint would keep the room.
	free, wholeNode bool
	// takes is how long the last of its pods may take to end.
	takes time.Duration
}

func (p *Preemptor) newSearch(ctx context.Context, c *Cluster) (_ *search, err error) {
	s := &search{p: p, now: c.Now, pods: byUID(c.Pods)}
	s.Search, err = room.New(ctx, &c.Input, room.Options{
		AllPods: true, TimeLimit: p.searchTime, Cache: p.cache, Keep: s.keeps, Stays: s.stays,
		Nodes: func(node *corev1.Node) bool { return !c.Now.Before(p.shunned[node.Name]) },
		Yields: func(holder *corev1.Pod) bool {
			return s.asked.takesOver && corehelpers.PodPriority(holder) < corehelpers.PodPriority(s.asked.pod)
		},
	})
	if err != nil {
		return nil, fmt.Errorf("read the cluster: %w", err)
	}
	return s, nil
}

func (s *search) slowerThan(limit time.Duration, pod *corev1.Pod) bool {
	return limit > 0 && timeToEnd(s.now, []*corev1.Pod{pod}) > limit
}

// keeps says whether a pod is no victim.
func (s *search) keeps(pod *corev1.Pod) bool {
	q, owner := &s.asked, metav1.GetControllerOfNoCopy(pod)
	replacement := owner != nil && slices.Contains(q.failure.Owners, owner.UID) && !pod.CreationTimestamp.Time.Before(q.failure.Since)
	return replacement || s.now.Before(s.p.spared[pod.UID]) || q.victims != nil && !q.victims[pod.UID] || s.slowerThan(q.victimsWithin, pod)
}

// stays says whether a terminating pod is not to be waited for. One that is late by bindTime never is.
func (s *search) stays(pod *corev1.Pod) bool {
	q := &s.asked
	return s.now.Sub(pod.DeletionTimestamp.Time) >= bindTime || q.awaited != nil && !q.awaited[pod.UID] || s.slowerThan(q.awaitedWithin, pod)
}

// find returns the room for a pod, or the reason why it has none.
func (s *search) find(ctx context.Context, q question) (*choice, *room.Reason, error) {
	found, reason, err := s.findOnce(ctx, q)
	if found != nil && timeToEnd(s.now, found.awaited) > patience {
		sooner := q
		sooner.awaitedWithin = patience
		other, _, err := s.findOnce(ctx, sooner)
		if err != nil {
			return nil, nil, err
		}
		if other != nil && other.takes < found.takes {
			found, q = other, sooner
		}
	}
	if found != nil && found.wholeNode && found.takes > maxGrace {
		q.victimsWithin, q.awaitedWithin = maxGrace, maxGrace
		if found, reason, err = s.findOnce(ctx, q); found == nil || found.takes > maxGrace {
			return nil, &room.Reason{Kind: tooSlow}, err
		}
	}
	return found, reason, err
}

// tooSlow is the reason for room that would close a node for more than maxGrace.
const tooSlow room.ReasonKind = "TooSlow"

func (s *search) findOnce(ctx context.Context, q question) (*choice, *room.Reason, error) {
	s.asked = q
	found, reason, err := s.EvictOn(ctx, s.pods[q.pod.UID], q.node)
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("find room for pod %s/%s: %w", q.pod.Namespace, q.pod.Name, err)
	case found == nil && reason.Room == nil:
		return nil, reason, nil
	}
	c := &choice{Room: found, free: found == nil}
	if c.free {
		c.Room = reason.Room
	}
	c.gpus, c.wholeNode = c.GPUs(s.p.options.DriverName), s.now.Before(s.p.uncordoned[c.Node])
	for _, victim := range c.Pods {
		pod := s.pods[victim.UID]
		onGPUs := slices.ContainsFunc(victim.Devices, func(d simulate.Device) bool { return slices.Contains(c.gpus, deviceset.GPUOf(d.Device)) })
		// The replacement would join a named claim before that is deallocated.
		named := slices.ContainsFunc(pod.Spec.ResourceClaims, func(c corev1.PodResourceClaim) bool { return c.ResourceClaimName != nil })
		c.victims, c.wholeNode = append(c.victims, pod), c.wholeNode || !onGPUs || named && metav1.GetControllerOfNoCopy(pod) != nil
	}
	for _, other := range c.Ending {
		c.awaited = append(c.awaited, s.pods[other.UID])
	}
	c.takes = timeToEnd(s.now, slices.Concat(c.victims, c.awaited))
	return c, nil, nil
}

// take makes later searches count on the room that was found for a question.
func (s *search) take(ctx context.Context, q question, c *choice) error {
	s.asked = q
	if err := s.Take(ctx, s.pods[q.pod.UID], c.Room); err != nil {
		return fmt.Errorf("place pod %s/%s on node %s: %w", q.pod.Namespace, q.pod.Name, c.Node, err)
	}
	return nil
}

// into adds the room to a hold, in place of the pods that it no longer needs and that have not begun to end.
func (c *choice) into(h reservation.Pod, standing map[types.UID]bool) reservation.Pod {
	begun := func(uids []types.UID) []types.UID {
		return slices.DeleteFunc(slices.Clone(uids), func(uid types.UID) bool { return standing[uid] })
	}
	h.GPUs, h.WholeNode = c.gpus, h.WholeNode || c.wholeNode
	h.Victims, h.Awaits, h.Owners = begun(h.Victims), begun(h.Awaits), slices.Clone(h.Owners)
	for _, victim := range c.victims {
		h.Victims = append(h.Victims, victim.UID)
		if owner := metav1.GetControllerOfNoCopy(victim); owner != nil {
			h.Owners = append(h.Owners, owner.UID)
		}
	}
	for _, other := range c.awaited {
		if !slices.Contains(h.Victims, other.UID) {
			h.Awaits = append(h.Awaits, other.UID)
		}
	}
	h.Victims, h.Awaits, h.Owners = sortedSet(h.Victims), sortedSet(h.Awaits), sortedSet(h.Owners)
	return h
}

func sortedSet(uids []types.UID) []types.UID {
	return slices.Compact(slices.Sorted(slices.Values(uids)))
}
