package bruteforce

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// choice is a node and the pods that leave it.
type choice struct {
	node *node
	pods []pod
}

// cost has the criteria of pickOneNodeForPreemption, in kube-scheduler's package preemption.
type cost struct {
	highest, sum int64
	count        int
	// age is that of the oldest pod of the highest priority.
	age time.Duration
}

func (c choice) cost() cost {
	total := cost{highest: math.MinInt64, count: len(c.pods)}
	for _, p := range c.pods {
		priority := int64(p.priority)
		total.sum += priority + math.MaxInt32 + 1
		if priority > total.highest || priority == total.highest && p.age > total.age {
			total.highest, total.age = priority, p.age
		}
	}
	return total
}

// way is one of the two ways to make room.
type way struct {
	name    string
	compare func(a, b cost) int
	// inTurn says that each pod is replaced before the next one leaves.
	inTurn bool
	// may says whether a pod may leave for the urgent one.
	may func(p, urgent pod) bool
	// works says whether there is room if those pods leave.
	works func(*world, choice) bool
}

var eviction = way{
	name: "eviction",
	compare: func(a, b cost) int {
		return cmp.Or(cmp.Compare(a.highest, b.highest), cmp.Compare(a.sum, b.sum), cmp.Compare(a.count, b.count), cmp.Compare(a.age, b.age))
	},
	may: func(p, urgent pod) bool {
		return !urgent.neverPreempts && p.priority < urgent.priority && p.owner != "DaemonSet"
	},
	works: func(w *world, c choice) bool { return w.without(c.pods...).placing(urgent, c.node, nil) != nil },
}

var move = way{
	name:    "move",
	inTurn:  true,
	compare: func(a, b cost) int { return cmp.Or(cmp.Compare(a.count, b.count), eviction.compare(a, b)) },
	may:     func(p, _ pod) bool { return p.movable() },
	works: func(w *world, c choice) bool {
		w = w.replacing(c.pods...).placing(urgent, c.node, nil)
		return w != nil && w.placesAll(c.pods, map[string]bool{})
	},
}

// order breaks ties by the node's name.
func (y way) order(a, b choice) int {
	return cmp.Or(y.compare(a.cost(), b.cost()), cmp.Compare(a.node.name, b.node.name))
}

func (y way) allows(w *world, pods []pod) bool {
	return (y.inTurn || w.budgetsAllow(pods)) &&
		!slices.ContainsFunc(pods, func(p pod) bool { return !y.may(p, *w.pod(urgent)) || !w.budgetsAllow([]pod{p}) })
}

// best tries every subset of every node's pods, cheapest first, and returns the first that works, or nil.
// It does not assume that a larger subset frees more.
func (y way) best(w *world) *choice {
	var all []choice
	for _, n := range w.nodes {
		pods := w.podsOn(n)
		for mask := range 1 << len(pods) {
			c := choice{node: n}
			for i, p := range pods {
				if mask&(1<<i) != 0 {
					c.pods = append(c.pods, p)
				}
			}
			if y.allows(w, c.pods) {
				all = append(all, c)
			}
		}
	}
	slices.SortStableFunc(all, y.order)
	if i := slices.IndexFunc(all, func(c choice) bool { return y.works(w, c) }); i >= 0 {
		return &all[i]
	}
	return nil
}

// placesAll tries pending pods in every order on every node. seen are the placements that were tried.
func (w *world) placesAll(pods []pod, seen map[string]bool) bool {
	var nexts []*world
	placement := ""
	for _, p := range pods {
		if on := w.pod(p.name).on; on != nil {
			placement += p.name + on.name
			for _, result := range w.cluster.Results(p.name) {
				placement += result.Request + result.Device
			}
		}
	}
	if seen[placement] {
		return false
	}
	seen[placement] = true
	for _, p := range pods {
		if w.pod(p.name).on != nil {
			continue
		}
		before := len(nexts)
		for _, n := range w.nodes {
			if next := w.placing(p.name, n, nil); next != nil {
				nexts = append(nexts, next)
			}
		}
		// Running pods have no affinity or spread, so more pods never make a place for one.
		if len(nexts) == before {
			return false
		}
	}
	return len(nexts) == 0 || slices.ContainsFunc(nexts, func(next *world) bool { return next.placesAll(pods, seen) })
}

func (w *world) fitsAnEmptyNode() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return eviction.works(w, choice{n, w.podsOn(n)}) })
}

// truth is what brute force finds in a cluster.
type truth struct {
	// before is the cluster, and settled the same after its terminating pods have ended.
	before, settled *world
	fits            bool
	// evict and move are nil if there is no such room.
	evict, move *choice
}

func solve(w *world) truth {
	t := truth{before: w, settled: w.without(w.podsThat(func(p pod) bool { return p.terminating })...), fits: w.fitsSomewhere(urgent)}
	if !t.fits {
		t.evict, t.move = eviction.best(t.settled), move.best(t.settled)
	}
	return t
}
