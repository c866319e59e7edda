package solver_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
	"apportion.dev/apportion/pkg/plan/allocator/internal/solver"
)

// The race detector makes a case ten times slower. "make test-scheduler" runs many cases,
// without the race detector.
var (
	differentialCases = flag.Int("cases", 400, "how many cases are compared with kube-scheduler")
	differentialFirst = flag.Uint64("seed", 0, "the first seed of TestAgainstKubeScheduler")
)

// budget is more than any generated case needs.
const budget = 1_000_000

// comparer compares the solver with kube-scheduler's allocator. It may be used by many
// goroutines.
type comparer struct {
	scheduler interface {
		Allocate(Case, *corev1.Node) Answer
	}
	rules   solver.Rules
	checker *Checker
	cache   *fit.Cache
}

func newComparer() comparer {
	return comparer{newScheduler(), solver.Rules137, newChecker(solver.Rules137), fit.NewCache()}
}

// solve asks the solver, without or with best fit.
func solve(cache *fit.Cache, rules solver.Rules, c Case, node *corev1.Node, bestFit ...bool) []Answer {
	problem := solver.Problem{Node: node, Usage: solver.NewUsage(c.Allocated()), Budget: budget}
	var err error
	problem.Pools, err = solver.NewSnapshot(cache, c.Slices).Pools(node)
	if err == nil {
		problem.Claims, err = solver.Compile(cache, rules, c.Claims, c.ClassMap())
	}
	answers := make([]Answer, len(bestFit))
	for i := range bestFit {
		if err != nil {
			answers[i] = answerOf(solver.Solution{}, err)
			continue
		}
		problem.BestFit = bestFit[i]
		answers[i] = answerOf(solver.Solve(context.Background(), problem))
	}
	return answers
}

func answerOf(solution solver.Solution, err error) Answer {
	answer := Answer{Steps: int64(solution.Nodes)}
	switch {
	case err != nil:
		answer.Verdict, answer.Err = Errors, err
	case solution.OutOfBudget:
		answer.Verdict = Cut
	case !solution.Found:
		answer.Verdict = Cannot
	default:
		answer.Verdict, answer.Claims = Allocates, pickedOf(solution.Choices)
	}
	return answer
}

func pickedOf(choices [][]solver.Choice) [][]Picked {
	claims := make([][]Picked, len(choices))
	for i := range choices {
		for _, choice := range choices[i] {
			claims[i] = append(claims[i], Picked{
				Request: choice.RequestName, Device: choice.Device.ID, Admin: choice.AdminAccess, Consumed: choice.Consumed,
			})
		}
	}
	return claims
}

// difference describes how the solver deviates from what it should do on a node, empty if it
// does not. The returned answer is kube-scheduler's.
func (p comparer) difference(c Case, node *corev1.Node) (text string, want Answer) {
	want = p.scheduler.Allocate(c, node)
	if want.Verdict == Cut {
		return "", want
	}
	if want.Verdict == Allocates {
		if broken := p.checker.Check(c, node, want); len(broken) > 0 {
			return fmt.Sprintf("kube-scheduler breaks rules: %s\n%s", strings.Join(broken, "; "), want), want
		}
	}
	answers := solve(p.cache, p.rules, c, node, false, true)
	got, best := answers[0], answers[1]
	if text := Difference(want, got); text != "" {
		return fmt.Sprintf("%s\nkube-scheduler: %s\nsolver: %s", text, want, got), want
	}
	if best.Verdict != want.Verdict {
		return fmt.Sprintf("best fit: verdict %q, want %q\nkube-scheduler: %s\nsolver: %s", best.Verdict, want.Verdict, want, best), want
	}
	if best.Verdict == Allocates {
		if broken := p.checker.Check(c, node, best); len(broken) > 0 {
			return fmt.Sprintf("best fit breaks rules: %s\nkube-scheduler: %s\nsolver: %s", strings.Join(broken, "; "), want, best), want
		}
	}
	return "", want
}

// nodes are the nodes of a case.
func nodes(c Case) []*corev1.Node {
	return append([]*corev1.Node{c.Node}, c.OtherNodes...)
}

// describe shrinks a difference as far as possible and prints it.
func (p comparer) describe(c Case, node *corev1.Node) string {
	name := node.Name
	find := func(c Case) string {
		for _, node := range nodes(c) {
			if node.Name == name {
				text, _ := p.difference(c, node)
				return text
			}
		}
		return ""
	}
	c = Shrink(c, func(c Case) bool { return find(c) != "" })
	return fmt.Sprintf("node %s: %s\n%s", name, find(c), c.YAML())
}

// tally is what a run of many cases found: how many there are of each kind, and
// differences by seed.
type tally struct {
	kinds       map[string]int
	differences map[uint64]string
}

// TestAgainstKubeScheduler compares many generated cases: the verdicts are the same, and
// without best fit the devices, requests and amounts, too. The rules are not too strict:
// nothing that kube-scheduler allocates breaks one. Each verdict, and searches that must
// take back a choice, have a fair share of the cases.
func TestAgainstKubeScheduler(t *testing.T) {
	compareGenerated(t, newComparer, func(seed uint64) Case { return Generate(Seeded(seed)) })
}

// compareGenerated gives each processor a comparer, and has them share the generated cases.
func compareGenerated(t *testing.T, newComparer func() comparer, generate func(seed uint64) Case) {
	const mostDifferences = 5
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // nearly all allocations are short-lived
	var next atomic.Uint64
	next.Store(*differentialFirst)
	end := *differentialFirst + uint64(*differentialCases)
	var found atomic.Int32
	tallies := make([]tally, runtime.GOMAXPROCS(0))
	var workers sync.WaitGroup
	for i := range tallies {
		p := newComparer()
		workers.Go(func() {
			tallies[i] = tally{map[string]int{}, map[uint64]string{}}
			for seed := next.Add(1) - 1; seed < end && found.Load() < mostDifferences; seed = next.Add(1) - 1 {
				if seed%2000 == 0 {
					p.cache = fit.NewCache()
				}
				c := generate(seed)
				for _, node := range nodes(c) {
					text, answer := p.difference(c, node)
					if node == c.Node {
						for _, kind := range kinds(c, answer) {
							tallies[i].kinds[kind]++
						}
					}
					if text != "" {
						found.Add(1)
						tallies[i].differences[seed] = p.describe(c, node)
						break
					}
				}
			}
		})
	}
	workers.Wait()
	report(t, tallies)
}

func report(t *testing.T, tallies []tally) {
	t.Helper()
	total := tally{map[string]int{}, map[uint64]string{}}
	for _, one := range tallies {
		for kind, n := range one.kinds {
			total.kinds[kind] += n
		}
		maps.Copy(total.differences, one.differences)
	}
	for _, seed := range slices.Sorted(maps.Keys(total.differences)) {
		t.Errorf("seed %d: %s", seed, total.differences[seed])
	}
	cases := 0
	for _, verdict := range []Verdict{Allocates, Cannot, Errors, Cut} {
		cases += total.kinds[string(verdict)]
	}
	t.Logf("%d cases, of which", cases)
	for _, kind := range slices.Sorted(maps.Keys(total.kinds)) {
		t.Logf("%7d %s", total.kinds[kind], kind)
	}
	if t.Failed() || cases < 400 {
		return
	}
	for kind, percent := range map[string]int{string(Allocates): 10, string(Cannot): 10, string(Errors): 10, takenBack: 5} {
		if total.kinds[kind] < cases*percent/100 {
			t.Errorf("only %d of %d cases are of the kind %q, want %d %%", total.kinds[kind], cases, kind, percent)
		}
	}
	if cut := total.kinds[string(Cut)]; cut > min(10, cases/1000) {
		t.Errorf("%d of %d cases were too large for kube-scheduler's allocator", cut, cases)
	}
}

// TestInputIsOnlyRead solves generated cases twice, from slices in two orders, and checks that
// the input did not change.
func TestInputIsOnlyRead(t *testing.T) {
	cache := fit.NewCache()
	for seed := range uint64(80) {
		c := Generate(Seeded(seed))
		before := c.DeepCopy()
		first := solve(cache, solver.Rules137, c, c.Node, seed%2 == 0)[0]
		if !equality.Semantic.DeepEqual(before, c) {
			t.Fatalf("seed %d: the input changed from\n%s\nto\n%s", seed, before.YAML(), c.YAML())
		}
		if disagree(c.Slices) {
			continue // then the order of the list decides which one is believed
		}
		slices.SortFunc(c.Slices, func(a, b *resourceapi.ResourceSlice) int { return cmp.Compare(a.Name, b.Name) })
		second := solve(fit.NewCache(), solver.Rules137, c, c.Node, seed%2 == 0)[0]
		if text := Difference(first, second); text != "" {
			t.Fatalf("seed %d: another order of slices gives %s\n%s", seed, text, c.YAML())
		}
	}
}

// disagree says whether slices of one pool and generation give different numbers of
// slices.
func disagree(all []*resourceapi.ResourceSlice) bool {
	type key struct {
		driver, pool string
		generation   int64
	}
	counts := map[key]int64{}
	for _, slice := range all {
		id := key{slice.Spec.Driver, slice.Spec.Pool.Name, slice.Spec.Pool.Generation}
		if count, found := counts[id]; found && count != slice.Spec.Pool.ResourceSliceCount {
			return true
		}
		counts[id] = slice.Spec.Pool.ResourceSliceCount
	}
	return false
}
