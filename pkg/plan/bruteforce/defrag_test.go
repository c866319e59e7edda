package bruteforce

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/plan/plantest"
)

const (
	benchmarks = "../../../docs/development/benchmarks.md"
	// tableTraces is how many traces its table adds up.
	tableTraces = 20
	tableHead   = "| Pods request | GPUs | Pods | Free GPUs before | Free GPUs after | Moves |\n" +
		"|---|---:|---:|---:|---:|---:|\n"
	// maxSmallPods is the most pods that may be moved in a trace that is small enough for brute force.
	maxSmallPods = 9
)

// "make test-bruteforce" runs all traces of the table, and 200 small ones.
var (
	traces      = flag.Int("traces", 1, "how many traces of the table in benchmarks.md are run")
	smallTraces = flag.Uint64("small-traces", 10, "on how many small traces defragmentation is compared with brute force")
	update      = flag.Bool("update", false, "rewrite the table in benchmarks.md")
)

// tableTrace returns the trace with a number from 1.
func tableTrace(number int) trace {
	size := (number - 1) / len(mixes)
	return trace{
		seed: uint64(number), mix: mixes[(number-1)%len(mixes)], nodes: []int{3, 6, 6, 9, 6}[size], gpusPerNode: []int{4, 4, 4, 4, 8}[size], cpusPerGPU: 12,
		load: []int{60, 50, 75, 60, 60}[size], arrivals: []int{120, 240, 300, 360, 480}[size],
	}
}

// tableRow has the cells after the trace's mix.
type tableRow [5]int

func (r tableRow) String() string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint([5]int(r)), "[]"), " ", " | ")
}

func defragTable(t *testing.T, count int) string {
	t.Helper()
	sums := map[string]tableRow{}
	for number := 1; number <= count; number++ {
		tr := tableTrace(number)
		w := tr.run(t)
		got, err := defragment(t, newDice(tr.seed), w)
		if err != nil {
			t.Errorf("trace %d: %v\n%s", number, err, w)
		}
		row := tableRow{tr.nodes * tr.gpusPerNode, len(w.pods), got.before.FreeGPUs, got.after.FreeGPUs, got.moves}
		if got.after.FreeGPUs <= got.before.FreeGPUs {
			t.Errorf("trace %d: the plan frees no GPU\n%s", number, w)
		}

		for i, cell := range sums[tr.name] {
			row[i] += cell
		}
		sums[tr.name] = row
	}

	var table strings.Builder
	for _, m := range mixes[:min(count, len(mixes))] {
		fmt.Fprintf(&table, "| %s | %s |\n", m.name, sums[m.name])
	}
	return tableHead + table.String()
}

func TestDefragOnTraces(t *testing.T) {
	count := min(*traces, tableTraces)
	if *update {
		count = tableTraces
	}
	table := defragTable(t, count)
	t.Log("\n" + table)
	page, err := os.ReadFile(benchmarks)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(page), tableHead)
	switch {
	case t.Failed() || count < tableTraces || strings.Contains(string(page), table):
	case *update && found:
		_, after, _ := strings.Cut("\n"+rest, "\n\n")
		if err := os.WriteFile(benchmarks, []byte(before+table+"\n"+after), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("%s has another table; run this test with -update", benchmarks)
	}
}

// smallTrace returns the end of a trace on 4 or 6 GPUs, which has few enough pods for brute force.
func smallTrace(t *testing.T, seed uint64) *world {
	t.Helper()
	for d := newDice(seed); ; {
		shape := pick(d, [2]int{1, 4}, [2]int{2, 2}, [2]int{2, 3}, [2]int{3, 2})
		tr := trace{
			seed: d.Uint64(), mix: mixes[seed%uint64(len(mixes))], nodes: shape[0], gpusPerNode: shape[1], cpusPerGPU: pick(d, 8, 12),
			load: pick(d, 50, 70, 90), arrivals: 30,
		}
		if w := tr.run(t); len(w.podsThat(pod.movable)) <= maxSmallPods {
			return w
		}
	}
}

func TestDefragAgainstBruteForce(t *testing.T) {
	var freed, possible, moves, fewest, withGain int
	all := newContents(t)
	for seed := *firstSeed; seed < *firstSeed+*smallTraces; seed++ {
		w := smallTrace(t, seed)
		free, needed := all.best(w)
		got, err := defragment(t, newDice(seed), w)
		if err != nil || got.after.FreeGPUs > free {
			t.Errorf("-seed %d -small-traces 1: %d GPUs are free, by brute force %d: %v\n%s", seed, got.after.FreeGPUs, free, err, w)
			continue
		}
		if got.after.FreeGPUs < free {
			t.Logf("-seed %d -small-traces 1: %d GPUs are free, but %d after %d moves by brute force\n%s", seed, got.after.FreeGPUs, free, needed, w)
		} else {
			moves, fewest = moves+got.movesForGPUs, fewest+needed
		}
		freed, possible = freed+got.after.FreeGPUs-got.before.FreeGPUs, possible+free-got.before.FreeGPUs
		withGain += min(1, free-got.before.FreeGPUs)
	}
	t.Logf("brute force frees %d GPUs on %d of %d traces, and the plans %d; where both free as many, with %d and %d moves",
		possible, withGain, *smallTraces, freed, fewest, moves)
	if freed*100 < possible*90 {
		t.Errorf("the plans free %d GPUs, less than 90 %% of the %d that brute force frees", freed, possible)
	}
	if want := int(*smallTraces) / 3; withGain < want {
		t.Errorf("a GPU can be freed on %d traces, want at least %d", withGain, want)
	}
}

// The clusters of the search for room have what traces lack: rules between pods, budgets, pods with several
// devices, and nodes of different policies. A quarter of them are tried.
func TestDefragKeepsItsPromisesOnGeneratedClusters(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	count, withMoves, forPartitions := (*clusters+3)/4, 0, 0
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		w := generate(t, seed)
		w = w.without(w.podsThat(func(p pod) bool { return p.terminating })...)
		plan := makePlan(t, w)
		if _, err := w.applying(t, newDice(seed), plan); err != nil {
			t.Errorf("-seed %d -clusters 1: %v\n%s", seed, err, w)
		}
		withMoves, forPartitions = withMoves+min(1, plan.Moves()), forPartitions+min(1, plan.Moves()-movesForGPUs(plan))
	}
	t.Logf("%d of %d clusters have moves, %d for large partitions", withMoves, count, forPartitions)
	if want := int(count) / 10; withMoves < want {
		t.Errorf("%d clusters have moves, want at least %d", withMoves, want)
	}
}

// An H100 has 79.6 GiB. The two shares of 48 GiB cannot be together, and that of 30 GiB fits beside one
// only after the share of 8 GiB there has moved to the other.
func TestBruteForceFindsAChainOfMoves(t *testing.T) {
	w := newWorld(t)
	w.addNode(&node{name: "one", product: plantest.H100, gpus: 3})
	for i, p := range []struct{ gpu, gibibytes int }{{0, 48}, {0, 8}, {1, 48}, {1, 20}, {2, 30}} {
		name := fmt.Sprint("pod-", i)
		w.addPod(pod{name: name, ask: shareAsk(p.gibibytes)})
		w = w.placing(name, w.nodes[0], onGPU(p.gpu))
	}
	if free, moves := newContents(t).best(w); free != 1 || moves != 2 {
		t.Errorf("brute force frees %d GPUs with %d moves, want 1 with 2", free, moves)
	}
}
