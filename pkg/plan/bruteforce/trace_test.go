package bruteforce

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"apportion.dev/apportion/pkg/plan/plantest"
)

// workload is a kind of pod in a trace.
type workload struct {
	ask
	// cpu is its request, and eighths is about how much of a GPU it takes.
	cpu, eighths int
}

func repeat(times int, a ask, cpu, eighths int) []workload {
	return slices.Repeat([]workload{{a, cpu, eighths}}, times)
}

var (
	shares = slices.Concat(repeat(2, shareAsk(8), 1, 1), repeat(2, shareAsk(16), 2, 2), repeat(2, shareAsk(20), 3, 2),
		repeat(1, shareAsk(30), 4, 3), repeat(1, shareAsk(48), 6, 5))
	partitions = slices.Concat(repeat(3, partitionAsk("1g.10gb"), 1, 1), repeat(1, partitionAsk("1g.20gb"), 2, 2), repeat(2, partitionAsk("2g.20gb"), 3, 2),
		repeat(1, partitionAsk("3g.40gb"), 5, 4), repeat(1, partitionAsk("4g.40gb"), 6, 4))
	wholes = slices.Concat(repeat(1, wholeAsk(1), 8, 8), repeat(1, ask{kind: extendedGPUs, extended: 1}, 8, 8))
)

// mix is what the pods of a trace ask for.
type mix struct {
	name      string
	workloads []workload
	// withL4 makes every third node one of L4s.
	withL4 bool
}

var mixes = []mix{
	{name: "shares", workloads: shares},
	{name: "partitions", workloads: partitions},
	{name: "all kinds", workloads: slices.Concat(shares, partitions, wholes)},
	{name: "all kinds, H100 and L4", workloads: slices.Concat(shares, partitions, wholes), withL4: true},
}

// trace is pods that come and go.
type trace struct {
	seed uint64
	mix
	nodes, gpusPerNode, cpusPerGPU int
	// load is the percentage of the GPUs that the pods would take on average if all of them fitted.
	load, arrivals int
}

// run returns the cluster at the end. Pods arrive one by one and have exponential lifetimes. One in ten
// is a Job's, and one that does not fit gives up.
func (tr trace) run(t testing.TB) *world {
	d, w, eighths := newDice(tr.seed), newWorld(t), 0
	for i := range tr.nodes {
		n := &node{name: fmt.Sprint("node-", i), zone: "east", product: plantest.H100, gpus: tr.gpusPerNode, cpu: tr.cpusPerGPU * tr.gpusPerNode, memory: 512}
		if tr.withL4 && i%3 == 1 {
			n.product, eighths = plantest.L4, eighths-6*n.gpus
		}
		eighths += 8 * n.gpus
		w.addNode(n)
	}
	meanSize := 0.0
	for _, kind := range tr.workloads {
		meanSize += float64(kind.eighths) / float64(len(tr.workloads))
	}
	meanLife, ends := float64(eighths*tr.load)/100/meanSize, map[string]int{}
	for now := range tr.arrivals {
		w = w.without(w.podsThat(func(p pod) bool { return ends[p.name] <= now })...)
		kind := pick(d, tr.workloads...)
		p := pod{name: fmt.Sprint("pod-", now), namespace: "team", app: "work", ask: kind.ask, cpu: kind.cpu}
		if d.percent(10) {
			p.owner = "Job"
		}
		ends[p.name] = now + 1 + int(d.ExpFloat64()*meanLife)
		pending := w.clone()
		pending.addPod(p)
		w = cmp.Or(pending.scheduling(d, p.name, func(*node) plantest.Allowed { return nil }), w)
	}
	return w
}

// scheduling returns the world after kube-scheduler has placed a pod, or nil. Its default score
// (LeastAllocated) prefers the node with the largest part of its CPUs left, and chance breaks ties.
func (w *world) scheduling(d dice, name string, allowed func(*node) plantest.Allowed) *world {
	nodes, used := slices.Clone(w.nodes), map[*node]int{}
	for _, p := range w.pods {
		used[p.on] += p.cpu
	}
	d.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	cpu := w.pod(name).cpu
	slices.SortStableFunc(nodes, func(a, b *node) int { return cmp.Compare((used[a]+cpu)*b.cpu, (used[b]+cpu)*a.cpu) })
	for _, n := range nodes {
		if next := w.placing(name, n, allowed(n)); next != nil {
			return next
		}
	}
	return nil
}

// filling returns the world with as many more pods as fit, and their number.
func (w *world) filling(a ask) (*world, int) {
	count := 0
	for _, n := range w.nodes {
		for {
			next, name := w.clone(), fmt.Sprint("probe-", len(w.pods))
			next.addPod(pod{name: name, namespace: "probes", ask: a})
			if next = next.placing(name, n, nil); next == nil {
				break
			}
			w, count = next, count+1
		}
	}
	return w, count
}
