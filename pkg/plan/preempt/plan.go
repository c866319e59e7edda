package preempt

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

const (
	// One plan tries maxKinds kinds of pods, makes room for maxPods pods, and has maxEvents Events.
	maxKinds  = 8
	maxPods   = 16
	maxEvents = 100
	// maxTopics is how many Events all plans together have for one pod.
	maxTopics = 10
	// A kind that got no room is tried again after retryTime, or in a large cluster, where a plan is
	// dear, after retryPerNode for each node.
	retryTime    = 5 * time.Second
	retryPerNode = 60 * time.Millisecond
	// slowPause is for a kind whose search was cut off or failed, and slowNamespacePause for the other
	// pods of its namespace, which may be as slow.
	slowPause          = 5 * time.Minute
	slowNamespacePause = 30 * time.Second
)

// plan is one call of Plan.
type plan struct {
	*Preemptor
	*Cluster
	pods  map[types.UID]*corev1.Pod
	nodes map[string]*corev1.Node
	// records are those of the nodes, with the plan's changes, and failures those of all nodes.
	records  map[string]reservation.Record
	failures []reservation.Failure
	// again is when a kind without room is tried again.
	again time.Time
	// search is nil until a pod needs it. It has the plan's holds, but also those that were taken over.
	search *search
	// served counts the pods that got a hold, and tookOver says that one got another's.
	served   int
	tookOver bool
	// tokens is the rate limit, with what the plan has taken.
	tokens limiter
	// changes are the writes of the records, by node.
	changes map[string]*Step
	tell    Step
}

// Busy says whether victims are recorded that are yet to be evicted. Disruption budgets do not show
// them, so no plan is made meanwhile.
func (p *Preemptor) Busy() bool {
	for _, w := range p.watches {
		if w.evicting && w.doubted.IsZero() {
			return true
		}
	}
	return false
}

// Plan holds room for the first of the pods that the last call of [Preemptor.Due] found, and tells those
// that get none why. The snapshot must have
// the nodes of all earlier writes as they are now. Its steps do not depend on each other.
func (p *Preemptor) Plan(ctx context.Context, c *Cluster) ([]Step, error) {
	pl := &plan{
		Preemptor: p, Cluster: c, pods: byUID(c.Pods), nodes: map[string]*corev1.Node{}, tokens: p.limiter,
		records: map[string]reservation.Record{}, changes: map[string]*Step{},
	}
	queue := p.queue(c, pl.readNodes())
	// With many kinds, the last must get its turn before the first is due again.
	pl.again = c.Now.Add(max(retryTime, time.Duration(len(c.Nodes))*retryPerNode) * time.Duration(1+(len(queue)+len(p.retry))/(2*maxKinds)))
	var errs []error
	for i, pods := range queue {
		k := p.waiting[pods[0].UID].kind
		if c.Now.Before(p.next.turn) && k.priority <= p.next.priority {
			pl.decline(pods, rateLimited)
			p.retry[k] = p.next.turn
			continue
		}
		if i >= maxKinds || pl.full() {
			break
		}
		if c.Now.Before(p.slow[kind{namespace: k.namespace}]) {
			continue
		}
		if err := pl.serve(ctx, k, pl.entitled(pods)); err != nil {
			p.slow[k], errs = c.Now.Add(slowPause), append(errs, err)
		}
	}
	var steps []Step
	for _, name := range slices.Sorted(maps.Keys(pl.changes)) {
		step, err := pl.changes[name].writing(c.Now, pl.nodes[name], pl.records[name])
		steps, errs = append(steps, step...), append(errs, err)
	}
	return append(steps, pl.tell), errors.Join(errs...)
}

// readNodes reads the records, and returns the pods that have a reservation.
func (pl *plan) readNodes() map[types.UID]bool {
	listed := map[types.UID]bool{}
	for _, node := range pl.Nodes {
		pl.nodes[node.Name] = node
		record, err := reservation.Read(node)
		if err != nil {
			continue // Follow removes it.
		}
		pl.records[node.Name] = record
		for _, entry := range record.Pods {
			listed[entry.UID] = true
		}
		pl.failures = append(pl.failures, record.Failures...)
	}
	return listed
}

// entitled returns those of some pods of one kind for which room may be made now.
func (pl *plan) entitled(pods []*corev1.Pod) []*corev1.Pod {
	wants := mayWant(&pl.Input, pl.options.DriverName, pods[0])
	return slices.DeleteFunc(pods, func(pod *corev1.Pod) bool {
		until, ever := pausedUntil(failureOf(pl.failures, pod))
		switch {
		case !wants:
			until = pl.Now.Add(time.Hour)
		case !ever:
			pl.decline([]*corev1.Pod{pod}, failedTooOften)
			until = pl.Now.Add(failureTime / 4)
		case pl.Provisioned[pod.UID]:
			pl.decline([]*corev1.Pod{pod}, nodeIsComing)
			until = pl.again
		}
		pl.paused[pod.UID] = until
		return pl.Now.Before(until)
	})
}

func (pl *plan) full() bool { return pl.served == maxPods || pl.tookOver }

// serve makes room for pods of one kind, until one of them gets none.
func (pl *plan) serve(ctx context.Context, k kind, pods []*corev1.Pod) error {
	if pl.options.DryRun {
		pl.retry[k] = pl.again
	}
	for i, pod := range pods {
		if pl.full() {
			break
		}
		q := question{pod: pod, failure: failureOf(pl.failures, pod)}
		found, reason, err := pl.find(ctx, &q)
		if err != nil {
			return err
		}
		if found == nil && reason.Kind == room.LimitReached {
			pl.slow[k], pl.slow[kind{namespace: k.namespace}] = pl.Now.Add(slowPause), pl.Now.Add(slowNamespacePause)
		}
		if objection, usable := pl.judge(pod, found, reason); !usable {
			if found == nil && (reason.Kind == room.Doubtful || len(q.failure.Owners) > 0) { // That is not true of all its kind.
				pl.decline(pods[i:i+1], objection)
				pl.paused[pod.UID] = pl.again
				if i < maxPods {
					continue
				}
				return nil
			}
			pl.decline(pods[i:], objection)
			pl.retry[k] = pl.again
			return nil
		}
		if turn := pl.tokens.ready(cost(len(found.victims))); pl.Now.Before(turn) {
			pl.decline(pods[i:], rateLimited)
			pl.retry[k], pl.next.turn, pl.next.priority = turn, turn, k.priority
			return nil
		}
		if err := pl.search.take(ctx, q, found); err != nil {
			return err
		}
		if pl.served++; pl.options.DryRun {
			pl.pretend(pod, found)
		} else {
			pl.hold(q, found)
		}
	}
	return nil
}

// find lets a pod take over the holds of others only if it has no room beside them.
func (pl *plan) find(ctx context.Context, q *question) (_ *choice, _ *room.Reason, err error) {
	if pl.search == nil {
		if pl.search, err = pl.newSearch(ctx, pl.Cluster); err != nil {
			return nil, nil, err
		}
	}
	found, reason, err := pl.search.find(ctx, *q)
	if found != nil || err != nil || reason.Kind == room.LimitReached || !slices.ContainsFunc(pl.Nodes, func(node *corev1.Node) bool {
		return slices.ContainsFunc(pl.records[node.Name].Pods, func(h reservation.Pod) bool { return pl.outranks(q.pod, h) })
	}) {
		return found, reason, err
	}
	q.takesOver = true
	return pl.search.find(ctx, *q)
}

func (pl *plan) outranks(pod *corev1.Pod, h reservation.Pod) bool {
	return pl.pods[h.UID] != nil && corehelpers.PodPriority(pl.pods[h.UID]) < corehelpers.PodPriority(pod)
}
