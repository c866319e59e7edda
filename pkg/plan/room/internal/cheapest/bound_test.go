package cheapest

import (
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// generated is a problem on one node of two GPUs, and which sets of its pods, as bits, are solutions.
type generated struct {
	*Problem
	works []bool
}

// victimsOnly is the judge of an eviction that nothing but devices and CPU decide.
type victimsOnly struct{ Judge }

func (victimsOnly) Returning([]int32) ([]*ledger.Request, bool) { return nil, true }
func (victimsOnly) Alike(_, _ int32) bool                       { return true }

func someRequest(r *rand.Rand) plantest.Requests {
	if r.IntN(2) == 0 {
		return plantest.Share(fmt.Sprint(10+10*r.IntN(5), "Gi"))
	}
	return plantest.Partition([]string{"1g.10gb", "1g.20gb", "2g.20gb", "3g.40gb", "4g.40gb"}[r.IntN(5)])
}

// filled returns a node with up to six pods, and a pending one.
func filled(t *testing.T, r *rand.Rand) (*plantest.Cluster, *corev1.Pod) {
	t.Helper()
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 2})
	for i := range 2 + r.IntN(5) {
		pod := c.AddPod(plantest.Pod{Name: fmt.Sprint("pod-", i), Wants: someRequest(r), Priority: r.Int32N(3)})
		if !c.Bind(pod.Name, "a", nil) {
			c.Remove(pod.Name)
		}
	}
	wants := []plantest.Requests{plantest.GPUs(1), plantest.Share("70Gi"), plantest.Partition("4g.40gb"), plantest.All(someRequest(r), someRequest(r), someRequest(r))}
	return c, c.AddPod(plantest.Pod{Name: "urgent", Wants: wants[r.IntN(len(wants))]})
}

// ledgerOf returns the node's ledger, and a function for the requests of a pending pod or of the
// replacement of a running one.
func ledgerOf(t *testing.T, c *plantest.Cluster) (*ledger.Node, func(*corev1.Pod) []*ledger.Request) {
	t.Helper()
	trial, err := simulate.NewTrial(t.Context(), c.Input(), simulate.TrialOptions{})
	if err != nil {
		t.Fatal(err)
	}
	reader := ledger.NewReader(trial)
	node := reader.Node("a")
	return node, func(pod *corev1.Pod) []*ledger.Request {
		if pod.Spec.NodeName != "" {
			pod = trial.Replacement(pod)
		}
		all, err := reader.PodRequests(t.Context(), trial.Wants(pod, &corev1.Node{}))
		if err != nil {
			t.Fatal(err)
		}
		requests, err := node.Requests(t.Context(), all)
		if err != nil {
			t.Fatal(err)
		}
		return requests
	}
}

// generate asks kube-scheduler's allocator about every set of pods.
func generate(t *testing.T, seed uint64) generated {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 0))
	c, urgent := filled(t, r)
	node, requestsOf := ledgerOf(t, c)
	g := generated{Problem: &Problem{Node: node, Requests: requestsOf(urgent), Budgets: []int{1 + r.IntN(2)}, Judge: victimsOnly{}}}
	cpu := Deficit{Amount: float64(r.IntN(5))}
	for pod := range int32(len(node.Pods)) {
		g.Candidates = append(g.Candidates, Candidate{pod, []int{NoBudget, NoBudget, 0}[r.IntN(3)]})
		cpu.Allocations = append(cpu.Allocations, ledger.Allocation{Amount: float64(1 + r.IntN(3)), Pods: []int32{pod}, Device: ledger.NoDevice})
	}
	g.Deficits = []Deficit{cpu}
	for set := range 1 << len(node.Pods) {
		without, freed, budget := c.Clone(), 0.0, g.Budgets[0]
		for _, pod := range members(set) {
			without.Remove(node.Pods[pod].Name)
			freed += cpu.Allocations[pod].Amount
			if g.Candidates[pod].Budget != NoBudget {
				budget--
			}
		}
		g.works = append(g.works, freed >= cpu.Amount && budget >= 0 && without.Bind(urgent.Name, "a", nil))
	}
	return g
}

func members(set int) (pods []int32) {
	for ; set != 0; set &= set - 1 {
		pods = append(pods, int32(bits.TrailingZeros(uint(set))))
	}
	return pods
}

func (g generated) search(t *testing.T) *nodeSearch {
	t.Helper()
	return newNodeSearch(g.Problem, 0, ByPriority, NewWork(t.Context(), math.MaxInt/2))
}

// solutions yields the sets that work, with their costs.
func (g generated) solutions(yield func(int, Cost) bool) {
	for set, works := range g.works {
		cost := Cost{Top: math.MinInt64}
		for _, pod := range members(set) {
			priority := int64(g.Node.Pods[pod].Priority)
			cost = Cost{Pods: cost.Pods + 1, Top: max(cost.Top, priority), Sum: cost.Sum + priority + 1<<31}
		}
		if works && !yield(set, cost) {
			return
		}
	}
}

func TestBoundsAgainstBruteForce(t *testing.T) {
	var tight, spared, dominated int
	for seed := range uint64(60) {
		g := generate(t, seed)
		tight += checkEstimate(t, seed, g)
		spared += checkSpareCostly(t, seed, g)
		dominated += checkDominates(t, seed, g)
	}
	if tight < 10 || spared == 0 || dominated == 0 {
		t.Errorf("the bounds have little effect: %d are exact, %d pods are spared, %d dominated", tight, spared, dominated)
	}
}

// checkEstimate counts the solutions that cost just the bound.
func checkEstimate(t *testing.T, seed uint64, g generated) (tight int) {
	t.Helper()
	s := g.search(t)
	e := s.estimate()
	for set, cost := range g.solutions {
		if e.impossible || e.cost.Pods > cost.Pods || e.cost.Top > cost.Top || e.cost.Sum > cost.Sum {
			t.Errorf("seed %d: estimate is %+v, but pods %v work at %+v", seed, e, members(set), cost)
		}
		for _, pod := range s.victims {
			if set&(1<<pod) == 0 {
				t.Errorf("seed %d: propagate evicts pod %d, but pods %v work", seed, pod, members(set))
			}
		}
		if cost.Pods > 0 && e.cost.Sum == cost.Sum {
			tight++
		}
	}
	return tight
}

// checkSpareCostly takes the cost of each solution as the goal, and counts the pods that are spared.
func checkSpareCostly(t *testing.T, seed uint64, g generated) (count int) {
	t.Helper()
	for set, cost := range g.solutions {
		s := g.search(t)
		s.goal = goal{ceiling: cost, orEqual: true}
		s.spareCostly(s.estimate().cost)
		for pod, state := range s.states {
			if state != spared {
				continue
			}
			count++
			if set&(1<<pod) != 0 {
				t.Errorf("seed %d: spareCostly spares pod %d, but pods %v are within the goal", seed, pod, members(set))
			}
		}
	}
	return count
}

// checkDominates counts the pairs of which one dominates the other.
func checkDominates(t *testing.T, seed uint64, g generated) (count int) {
	t.Helper()
	s := g.search(t)
	for _, a := range g.Candidates {
		for _, b := range g.Candidates {
			if a == b || !s.dominates(a.Pod, b.Pod) {
				continue
			}
			count++
			for set := range g.solutions {
				if set&(1<<b.Pod) != 0 && set&(1<<a.Pod) == 0 && !g.works[set^(1<<b.Pod)|1<<a.Pod] {
					t.Errorf("seed %d: pod %d dominates pod %d, but cannot take its place among %v", seed, a.Pod, b.Pod, members(set))
				}
			}
		}
	}
	return count
}

func TestACoverIsNoLargerThanAnySetThatMakesUpItsDeficits(t *testing.T) {
	const pods = 6
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 1))
		g := generated{Problem: &Problem{Node: &ledger.Node{Pods: make([]ledger.Pod, pods)}}}
		for pod := range int32(pods) {
			g.Candidates = append(g.Candidates, Candidate{pod, NoBudget})
		}
		deficits := make([]Deficit, 1+r.IntN(3))
		for i := range deficits {
			deficits[i].Amount = float64(1 + r.IntN(10))
			for range 1 + r.IntN(5) {
				amount, one, other := 1+r.IntN(6), r.IntN(pods), r.IntN(pods)
				deficits[i].Allocations = append(deficits[i].Allocations, ledger.Allocation{
					Amount: float64(amount), Pods: members(1<<one | 1<<other), Device: ledger.NoDevice,
				})
			}
		}
		c, possible := g.search(t).coverOf(deficits...)
		for set := range 1 << pods {
			lacks := func(pod int32) bool { return set&(1<<pod) == 0 }
			short := slices.ContainsFunc(deficits, func(d Deficit) bool {
				for _, a := range d.Allocations {
					if !slices.ContainsFunc(a.Pods, lacks) {
						d.Amount -= a.Amount
					}
				}
				return d.Amount > 0
			})
			if short && set == 1<<pods-1 && possible {
				t.Errorf("seed %d: there is a cover, although all pods are too few", seed)
			}
			if !short && (!possible || slices.ContainsFunc(c.forced, lacks) || len(c.forced)+c.more > len(members(set))) {
				t.Fatalf("seed %d: cover %+v, possible: %t; but pods %v suffice", seed, c, possible, members(set))
			}
		}
	}
}

// allReturn is the judge of a move in a cluster of one node.
type allReturn struct {
	Judge
	requests [][]*ledger.Request
}

func (j allReturn) Regains(int32) bool { return true }
func (j allReturn) Returning(victims []int32) ([]*ledger.Request, bool) {
	return j.requests[victims[len(victims)-1]], true
}

// assignable tries every offer for every request, each of which is for one device, on an empty node.
func assignable(requests []*ledger.Request, left []float64, held map[int32]int) bool {
	if len(requests) == 0 {
		return true
	}
	for _, o := range requests[0].Alternatives[0].Offers {
		rest := slices.Clone(left)
		for _, usage := range o.Own {
			rest[o.FirstOwn+usage.Resource] -= usage.Amount
		}
		for _, usage := range o.Counters {
			if held[o.Device] == 0 {
				rest[o.FirstCounter+usage.Resource] -= usage.Amount
			}
		}
		held[o.Device]++
		fits := slices.Min(rest) > -1e-3 && assignable(requests[1:], rest, held)
		held[o.Device]--
		if fits {
			return true
		}
	}
	return false
}

func TestMayPackAgainstEveryAssignment(t *testing.T) {
	answers := map[bool]int{}
	for seed := range uint64(60) {
		c, urgent := filled(t, rand.New(rand.NewPCG(seed, 2)))
		node, requestsOf := ledgerOf(t, c)
		g, judge := generated{Problem: &Problem{Node: node, Requests: requestsOf(urgent)}}, allReturn{}
		for i, pod := range node.Pods {
			g.Candidates = append(g.Candidates, Candidate{int32(i), NoBudget})
			judge.requests = append(judge.requests, requestsOf(pod.Pod))
		}
		g.Judge = judge
		empty := slices.Clone(node.Left)
		for resource := range empty {
			for _, a := range node.Allocations(int32(resource)) {
				empty[resource] += a.Amount
			}
		}
		want := assignable(slices.Concat(g.Requests, slices.Concat(judge.requests...)), empty, map[int32]int{})
		if got := g.search(t).mayPack(); got != want {
			t.Errorf("seed %d: %t, want %t", seed, got, want)
		}
		answers[want]++
	}
	if len(answers) < 2 {
		t.Errorf("all answers are the same: %v", answers)
	}
}
