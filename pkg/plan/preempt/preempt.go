// Package preempt decides which pods are evicted so that a pod of higher priority gets its devices.
// It takes objects and the time, and returns what to write; it does no I/O.
//
// A preemption has five steps:
//
//  1. [Preemptor.Plan] searches a snapshot of the cluster, which may be out of date, and makes a hold: one
//     write of the Node records the pod and its victims, and asks the plugin to cordon the pod's GPUs.
//  2. [Preemptor.Follow] waits until the plugin has.
//  3. [Preemptor.Check] searches again, on objects that were read after that and among the recorded
//     victims only. It evicts them, after a dry run of each eviction.
//  4. Once they have ended, Check gives the pod a toleration and the node its taint, and Follow lifts the
//     cordon. That is the handover (handover.go).
//  5. Follow removes the hold when the pod is bound or gone, or the attempt has failed.
//
// Where a cordon would not keep the room, the node has the taint from the first step on: if its plugin
// does not cordon, or a victim is in the way for anything but its own claims on those GPUs.
//
// The record on the Node is all that a restart needs. A pod that it lists is not planned for again,
// so it has one set of victims however long its devices take to become free. If pods were evicted in
// vain, the write that removes the hold also records that, and the pod's workload has to pause.
//
// A node has any number of holds. A pod of higher priority takes one over only if it has no other room.
package preempt

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// Options say what a Preemptor does.
type Options struct {
	// DriverName is the DRA driver for whose devices pods are evicted.
	DriverName string
	// DryRun has Events say what would be done, and reserves and evicts nothing.
	DryRun bool
	// EvictionsPerMinute is the average rate, and how many evictions may happen at once. It must be positive.
	EvictionsPerMinute int
	// Delay is how long a pod must have been seen unschedulable.
	Delay time.Duration
}

// Cluster is a snapshot of the whole cluster. It is not modified.
type Cluster struct {
	Now time.Time
	simulate.Input
	// Provisioned are the pods for which a new node is on its way.
	Provisioned map[types.UID]bool
}

// Site is a node as the API server has it now, not as a cache does.
type Site struct {
	Now  time.Time
	Node *corev1.Node
	// Pods are those on the node, if it is reserved.
	Pods []*corev1.Pod
	// Slices are the node's, if [Preemptor.NeedsSlices] says so.
	Slices []*resourceapi.ResourceSlice
	// Named are the pods that [Names] returns and that exist.
	Named []*corev1.Pod
}

// Step is at most one write. Steps are taken in order, and each is followed by [Preemptor.Done] or
// [Preemptor.Failed].
type Step struct {
	// Node is a node as it was read, and Write what it becomes unless it has changed since.
	Node, Write *corev1.Node
	// Tolerate is a pod with one more toleration.
	Tolerate *corev1.Pod
	// Evict is a victim on Node, which is evicted if For still [Waits].
	Evict, For *corev1.Pod
	// DryRun says that Tolerate or Evict is only a test.
	DryRun bool
	// Events and Results are reported once the write is done.
	Events  []Event
	Results []Result
	// WouldEvict counts the victims that [Options.DryRun] has spared.
	WouldEvict int

	// cost is what the step takes from the rate limit.
	cost int
	// pauses say for how long pods are not planned for after it.
	pauses map[types.UID]time.Duration
}

// Result is how an attempt to make room for a pod ended.
type Result string

// The results.
const (
	// Bound is for a pod that is bound to the reserved node.
	Bound Result = "bound"
	// Unneeded is for a pod that is gone, or that has or gets another node.
	Unneeded Result = "unneeded"
	// Superseded is for a pod whose reservation went to a pod of higher priority.
	Superseded Result = "superseded"
	// Refused is for an eviction or a toleration that the API server did not accept.
	Refused Result = "refused"
	// Lost is for a pod that the recorded victims can no longer make room for.
	Lost Result = "lost"
	// Expired is for a pod that was not bound in time.
	Expired Result = "expired"
)

// Results are all results.
var Results = []Result{Bound, Unneeded, Superseded, Refused, Lost, Expired}

// Preemptor is not safe for concurrent use. It remembers nothing that a restart must not lose.
type Preemptor struct {
	options    Options
	cache      *allocator.Cache
	searchTime time.Duration
	// watches are the reservations, by the name of their node.
	watches map[string]*watch
	// waiting are the pods that may preempt, and known also those that lately might.
	waiting, known map[types.UID]*waiter
	// paused says until when pods are not planned for, and spared until when they are not victims.
	paused, spared map[types.UID]time.Time
	// retry says when a kind of pod that got no room is tried again. slow does the same for kinds
	// whose search took too long and, with no more than a namespace, for their neighbours.
	retry, slow map[kind]time.Time
	// shunned says until when nodes are left out, as their reservation was refused.
	shunned map[string]time.Time
	// uncordoned says until when nodes count as unable to cordon GPUs.
	uncordoned map[string]time.Time
	limiter    limiter
	// next is the pod that waits for the limiter. Until its turn, only pods of higher priority may use
	// up what it is waiting for.
	next struct {
		turn     time.Time
		priority int32
	}
}

// New returns a Preemptor that has seen nothing yet.
func New(options Options) *Preemptor {
	return &Preemptor{
		options: options, cache: allocator.NewCache(), searchTime: searchTime, limiter: limiter{perMinute: options.EvictionsPerMinute},
		watches: map[string]*watch{}, waiting: map[types.UID]*waiter{}, known: map[types.UID]*waiter{}, shunned: map[string]time.Time{}, uncordoned: map[string]time.Time{},
		paused: map[types.UID]time.Time{}, spared: map[types.UID]time.Time{}, retry: map[kind]time.Time{}, slow: map[kind]time.Time{},
	}
}

// Reserved is how many nodes are reserved.
func (p *Preemptor) Reserved() int { return len(p.watches) }

// Waiting is how many pods may preempt, as of the last call of [Preemptor.Due].
func (p *Preemptor) Waiting() int { return len(p.waiting) }

// Done is called for a step whose write succeeded.
func (p *Preemptor) Done(now time.Time, step Step) {
	p.limiter.charge(now, step.cost)
	for uid, pause := range step.pauses {
		p.paused[uid] = now.Add(pause)
	}
	if len(step.Results) > 0 {
		clear(p.retry) // Other pods may have room now.
		if w := p.watches[step.Node.Name]; w != nil && slices.Contains(step.Results, Bound) {
			clear(w.idle) // The others may have waited for their turn.
		}
	}
}
