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

	"apportion.dev/apportion/internal/reservation"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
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
	// records are those of the reserved nodes, and failures the last of each pod on any node.
	records  map[string]reservation.Record
	failures map[types.UID]reservation.Failure
	// again is when a kind without room is tried again.
	again time.Time
	// unused is a search without open nodes in which nothing has been taken.
	unused *search
	// tokens is the rate limit, with what the plan has taken.
	tokens limiter
	// changes are the reservations to be written, by node.
	changes map[string]*change
	tell    Step
}

// Busy says whether victims are recorded that are yet to be evicted. Disruption budgets do not show
// them, so no plan is made meanwhile.
func (p *Preemptor) Busy() bool {
	for _, w := range p.watches {
		if w.checked == nil && w.doubted.IsZero() && w.seen.Before(w.deadline) {
			return true
		}
	}
	return false
}

// Plan reserves nodes for the first kind of pods for which there is room. Of the pods that the last
// call of [Preemptor.Due] found, it tells those before them why they get none. The snapshot must have
// the nodes of all earlier writes as they are now. Its steps do not depend on each other.
func (p *Preemptor) Plan(ctx context.Context, c *Cluster) ([]Step, error) {
	pl := &plan{
		Preemptor: p, Cluster: c, pods: byUID(c.Pods), nodes: map[string]*corev1.Node{}, tokens: p.limiter,
		records: map[string]reservation.Record{}, failures: map[types.UID]reservation.Failure{}, changes: map[string]*change{},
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
		if i >= maxKinds || len(pl.changes) > 0 {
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
		step, err := pl.changes[name].step.writing(pl.nodes[name], pl.changes[name].record)
		steps, errs = append(steps, step...), append(errs, err)
	}
	return append(steps, pl.tell), errors.Join(errs...)
}

// writing returns the step with the write of a record, or an error.
func (s Step) writing(node *corev1.Node, record reservation.Record) (_ []Step, err error) {
	s.Node = node
	if s.Write, err = reservation.Write(node, record); err != nil {
		return nil, err
	}
	return []Step{s}, nil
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
		for _, f := range record.Failures {
			if f.Count > pl.failures[f.UID].Count {
				pl.failures[f.UID] = f
			}
		}
	}
	return listed
}

// entitled returns those of some pods of one kind for which room may be made now.
func (pl *plan) entitled(pods []*corev1.Pod) []*corev1.Pod {
	wants := mayWant(&pl.Input, pl.options.DriverName, pods[0])
	return slices.DeleteFunc(pods, func(pod *corev1.Pod) bool {
		until, ever := pausedUntil(pl.failures[pod.UID])
		switch {
		case !wants, !ever:
			until = pl.Now.Add(time.Hour)
		case pl.Provisioned[pod.UID]:
			pl.decline([]*corev1.Pod{pod}, nodeIsComing)
			until = pl.again
		}
		pl.paused[pod.UID] = until
		return pl.Now.Before(until)
	})
}

// serve makes room for pods of one kind, until one of them gets none.
func (pl *plan) serve(ctx context.Context, k kind, pods []*corev1.Pod) error {
	if len(pods) == 0 {
		return nil
	}
	s, err := pl.searchFor(ctx, k)
	if err != nil {
		return err
	}
	if pl.options.DryRun {
		pl.retry[k] = pl.again
	}
	for i, pod := range pods[:min(len(pods), maxPods)] {
		found, reason, err := s.find(ctx, pod)
		if err != nil {
			return err
		}
		if found == nil && reason.Kind == room.LimitReached {
			pl.slow[k], pl.slow[kind{namespace: k.namespace}] = pl.Now.Add(slowPause), pl.Now.Add(slowNamespacePause)
		}
		if objection, usable := pl.judge(s, pod, found, reason); !usable {
			pl.decline(pods[i:], objection)
			pl.retry[k] = pl.again
			return nil
		}
		if turn := pl.tokens.ready(cost(len(found.Pods))); pl.Now.Before(turn) {
			pl.decline(pods[i:], rateLimited)
			pl.retry[k], pl.next.turn, pl.next.priority = turn, turn, k.priority
			return nil
		}
		pl.unused = nil
		victims, err := s.take(ctx, pod, found)
		if err != nil {
			return err
		}
		if pl.options.DryRun {
			pl.pretend(pod, found.Node, victims)
			continue
		}
		s.closed[found.Node] = len(pl.reserve(pod, found.Node, victims).Pods) == reservation.MaxPods
	}
	return nil
}

// searchFor opens the nodes that are reserved for pods of a kind, with those pods in place, and the
// nodes that are reserved for pods of lower priority.
func (pl *plan) searchFor(ctx context.Context, k kind) (s *search, err error) {
	open, joined := map[string]bool{}, []string{}
	for _, node := range pl.Nodes {
		switch waiting := pl.waitingOn(node.Name); {
		case len(waiting) == 0 || !reservation.Tainted(node):
		case corehelpers.PodPriority(waiting[0]) < k.priority:
			open[node.Name] = true
		case kindOf(waiting[0]) == k:
			open[node.Name], joined = true, append(joined, node.Name)
		}
	}
	if len(open) == 0 {
		if pl.unused == nil {
			pl.unused, err = pl.newSearch(ctx, pl.Cluster, nil)
		}
		return pl.unused, err
	}
	if s, err = pl.newSearch(ctx, pl.Cluster, open); err != nil {
		return nil, err
	}
	for _, name := range joined {
		s.node, s.victims = name, victimsOf(pl.records[name])
		full := len(pl.records[name].Pods) == reservation.MaxPods
		for _, pod := range pl.waitingOn(name) {
			found, _, err := s.find(ctx, pod)
			if err == nil && found != nil {
				_, err = s.take(ctx, pod, found)
			}
			if err != nil {
				return nil, err
			}
			full = full || found == nil
		}
		s.closed[name] = full
	}
	s.node, s.victims = "", nil
	return s, nil
}

// waitingOn returns the pending pods for which a node is reserved.
func (pl *plan) waitingOn(node string) (pods []*corev1.Pod) {
	for _, entry := range pl.records[node].Pods {
		if pod := pl.pods[entry.UID]; pod != nil && simulate.Pending(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}
