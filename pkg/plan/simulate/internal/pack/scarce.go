package pack

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/util/natural"
)

// First fit lets a pod that could go anywhere take a reservation, a pool's limit, a zone's device or
// the one node that a later pod depends on. Where that may have happened, further drafts serve the
// pods with the fewest places first, and fill the nodes last that such pods can use.

const (
	// maxScarceClasses is for how many classes it is found out which nodes suit them.
	maxScarceClasses = 64
	// maxScarceRounds is how often the pods that a draft leaves out are moved forward, for a small input.
	maxScarceRounds = 4
)

// scarcity says which pods and nodes come first.
type scarcity struct {
	// wanted measures how much pods depend on each node, by name.
	wanted map[string]float64
	// unsuited counts the nodes that a class could not use even if they were empty.
	unsuited map[*podClass]int
	// misses counts the drafts that left out pods of a class.
	misses map[*podClass]int
	// acrossPriorities lets a pod go before one of higher priority. Such a draft only wins if that
	// pod gets a place all the same.
	acrossPriorities bool
}

// serveScarceFirst makes further drafts if pods may have taken what others needed more.
func (s *comparison) serveScarceFirst(ctx context.Context) error {
	c := s.cluster
	if len(s.classes) < 2 {
		return nil
	}
	order := scarcity{misses: map[*podClass]int{}}
	contested, err := s.measureNodes(ctx, &order)
	if err != nil || !contested && !s.best.ranShort() {
		return err
	}
	ways := []strategy{{policy: allocator.Predict, byPrice: c.pricesDiffer(), scarcity: &order}}
	if c.pricesDiffer() && c.small() { // Where nodes are limited, the largest hold the most.
		ways = append(ways, strategy{policy: allocator.Predict, scarcity: &order})
	}
	if corehelpers.PodPriority(c.ToPlace[0].Pod) != corehelpers.PodPriority(c.ToPlace[len(c.ToPlace)-1].Pod) {
		across := order
		across.acrossPriorities = true
		for _, way := range ways {
			way.scarcity = &across
			ways = append(ways, way)
		}
	}
	return s.tryInRounds(ctx, ways, order.misses)
}

// tryInRounds tries strategies until the best draft has all pods. For a small input, further rounds
// move the pods forward that the last draft left out, for as long as those change.
func (s *comparison) tryInRounds(ctx context.Context, ways []strategy, misses map[*podClass]int) (err error) {
	var before []*PendingPod
	for range maxScarceRounds {
		var last *draft
		for _, way := range ways {
			if way.scarcity.acrossPriorities && len(s.best.left) == 0 { // Only a place is worth that, not a price.
				break
			}
			if last, err = s.try(ctx, way); err != nil {
				return err
			}
		}
		if !s.cluster.small() || len(s.best.left) == 0 || slices.Equal(last.left, before) {
			break
		}
		before = last.left
		for _, run := range runsOf(last.left) {
			misses[run.class]++
		}
	}
	return nil
}

// ranShort says whether a pod has no place although it fits on a new node, or a quota is used up.
func (d *draft) ranShort() bool {
	if len(d.NodeClaims) > 0 && slices.ContainsFunc(d.Cluster.Options, func(o *newnodes.Option) bool { return d.exceeded(&Target{}, o) != "" }) {
		return true
	}
	return len(d.order) > 0 && slices.ContainsFunc(d.left, func(pod *PendingPod) bool {
		return !pod.noNewNode && d.Problem(pod.PodInfo) == "" && len(pod.class.options) > 0
	})
}

// measureNodes finds out which existing nodes pods depend on. contested says that a pod which got
// none of them might get one in another order.
func (s *comparison) measureNodes(ctx context.Context, order *scarcity) (contested bool, _ error) {
	c, elsewhere := s.cluster, map[*podClass]bool{}
	for _, pod := range s.best.left {
		elsewhere[pod.class] = true
	}
	for _, t := range s.best.NodeClaims {
		for _, placed := range t.pods {
			elsewhere[placed.pod.class] = true
		}
	}
	if len(elsewhere) == 0 || !slices.ContainsFunc(s.best.Nodes, func(t *Target) bool { return len(t.pods) > 0 }) {
		return false, nil
	}
	classes := snapshot.Sorted(s.classes, func(a, b classCount) int { return natural.TrueFirst(elsewhere[a.podClass], elsewhere[b.podClass]) })
	order.wanted, order.unsuited = map[string]float64{}, map[*podClass]int{}
	devices, limited := c.typicalDevices(), ctx
	if limit := c.Settings.PodTimeLimit; limit > 0 { // After that, every selector counts as met.
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	for _, k := range classes[:min(len(classes), maxScarceClasses)] {
		if s.best.Problem(k.first.PodInfo) != "" {
			continue
		}
		suited := c.nodesThatSuit(limited, k.first, devices)
		if err := ctx.Err(); err != nil {
			return false, fmt.Errorf("find the nodes that suit pod %s: %w", k.first.Name, err)
		}
		// What it costs if the pods do not get these nodes: new ones, or their places.
		loss := float64(k.pods) * cmp.Or(k.value, 1)
		if len(k.options) == 0 {
			loss *= 1e6
		}
		for _, t := range suited {
			order.wanted[t.Name] += loss / float64(len(suited))
		}
		order.unsuited[k.podClass] = len(c.Nodes) - len(suited)
		contested = contested || elsewhere[k.podClass] && len(suited) > 0
	}
	used := slices.DeleteFunc(slices.Clone(c.Nodes), func(t *snapshot.NodeInfo) bool { return order.wanted[t.Name] == 0 })
	return contested && (c.Settings.Policy == allocator.BestFit || !slices.IsSortedFunc(used, order.compareNodes)), nil
}

// typicalDevices returns the devices of each node. In a large cluster, one node's stand for those of
// all nodes with as many devices of the same kinds.
func (c *Cluster) typicalDevices() []*deviceset.Set {
	const manyNodes = 64
	var all []*deviceset.Set
	typical := map[string]*deviceset.Set{}
	for _, t := range c.Nodes {
		key := t.Name
		if len(c.Nodes) > manyNodes {
			kinds := map[string]int{}
			for _, u := range t.Devices.Units {
				kinds[deviceset.KindOf(u.Driver, u.Whole())]++
			}
			key = fmt.Sprint(kinds)
		}
		typical[key] = cmp.Or(typical[key], t.Devices)
		all = append(all, typical[key])
	}
	return all
}

// nodesThatSuit returns the nodes that a pod could use if they were empty.
func (c *Cluster) nodesThatSuit(ctx context.Context, pod *PendingPod, devices []*deviceset.Set) (suited []*snapshot.NodeInfo) {
	type question struct {
		devices *deviceset.Set
		claims  int
	}
	answers := map[question]bool{}
	for i, t := range c.Nodes {
		claims, requests := pod.ClaimsOn(t.Node.Status.Allocatable, c.Claims)
		if !snapshot.NewFilter(pod.PodInfo, requests, noderesources.Load{}).Allows(t.Site()) {
			continue
		}
		q := question{devices[i], len(claims)}
		if _, known := answers[q]; !known {
			answers[q] = c.estimator.MayHold(ctx, claims, q.devices)
		}
		if answers[q] {
			suited = append(suited, t)
		}
	}
	return suited
}

func (s *scarcity) compareNodes(a, b *snapshot.NodeInfo) int {
	return cmp.Compare(s.wanted[a.Name], s.wanted[b.Name])
}

// orderNodes puts the nodes first that pods depend on least.
func (s *scarcity) orderNodes(nodes []*Target) {
	slices.SortStableFunc(nodes, func(a, b *Target) int { return s.compareNodes(&a.NodeInfo, &b.NodeInfo) })
}

// sortForNodes puts the pods first that can get no new node, and then those that the fewest nodes suit.
func (s *scarcity) sortForNodes(pods []*PendingPod) {
	s.sort(pods, func(a, b *podClass) int {
		return cmp.Or(natural.TrueFirst(len(a.options) == 0, len(b.options) == 0), cmp.Compare(s.unsuited[b], s.unsuited[a]))
	})
}

// sortForNodeClaims puts the pods first that have only limited options, and then those with the fewest.
func (s *scarcity) sortForNodeClaims(pods []*PendingPod) {
	type choice struct{ unlimited, all int }
	choices := map[*podClass]choice{}
	for _, run := range runsOf(pods) {
		if _, known := choices[run.class]; known {
			continue
		}
		var c choice
		for _, o := range run.class.options {
			if o.Offering.Unavailable {
				continue
			}
			if c.all++; len(o.Charges) == 0 {
				c.unlimited++
			}
		}
		choices[run.class] = c
	}
	s.sort(pods, func(a, b *podClass) int {
		return cmp.Or(cmp.Compare(choices[a].unlimited, choices[b].unlimited), cmp.Compare(choices[a].all, choices[b].all))
	})
}

// sort orders pods by priority, by their misses, by need, and then the costliest first.
func (s *scarcity) sort(pods []*PendingPod, need func(a, b *podClass) int) {
	slices.SortStableFunc(pods, func(a, b *PendingPod) int {
		priority := cmp.Compare(corehelpers.PodPriority(b.Pod), corehelpers.PodPriority(a.Pod))
		first := priority
		if s.acrossPriorities {
			first = 0
		}
		return cmp.Or(first, cmp.Compare(s.misses[b.class], s.misses[a.class]), need(a.class, b.class), priority,
			cmp.Compare(b.class.value, a.class.value), cmp.Compare(a.class.Number, b.class.Number))
	})
}
