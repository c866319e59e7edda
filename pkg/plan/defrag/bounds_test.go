package defrag

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// scattered returns a node of four GPUs with shares and partitions here and there.
func scattered(t *testing.T, seed uint64) *layout {
	t.Helper()
	r, c := rand.New(rand.NewPCG(seed, 0)), plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 4})
	for i := range 7 {
		wants, on := plantest.Share(fmt.Sprint(15+10*r.IntN(4), "Gi")), r.IntN(4)
		if i%3 == 0 {
			gpurequest.Spread(&wants[0])
		}
		if r.IntN(2) == 0 {
			wants = plantest.Partition([]string{"1g.10gb", "2g.20gb", "3g.40gb"}[r.IntN(3)])
		}
		pod := c.AddPod(plantest.Pod{Name: fmt.Sprint("pod-", i), Wants: wants})
		if !c.Bind(pod.Name, "a", func(gpu int, _ devicemodel.Device) bool { return gpu == on }) {
			c.Remove(pod.Name)
		}
	}
	l, err := newLayout(t.Context(), c.Input(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// byBruteForce tries every order and every other GPU for the pods that must leave, with no bound.
func byBruteForce(t *testing.T, l *layout, g goal) bool {
	t.Helper()
	for _, p := range g.leaving() {
		for _, to := range l.gpus {
			if to == g.areas[0].gpu {
				continue
			}
			m, fits, err := l.try(t.Context(), p, []*gpu{to})
			if err != nil {
				t.Fatal(err)
			}
			if !fits {
				continue
			}
			if !to.vacancy().mayTake(&p.at.allocations[0]) {
				t.Errorf("mayTake rules out %s for pod %s, which fits there", to.Name, p)
			}
			l.push(m)
			found := byBruteForce(t, l, g)
			l.pop()
			if found {
				return true
			}
		}
	}
	return l.totals.reach(g.want)
}

func TestTheBoundsRuleOutNoWayToEmptyAGPU(t *testing.T) {
	var possible, ruledOut int
	for seed := range uint64(40) {
		l := scattered(t, seed)
		for _, g := range l.cheapestFirst() {
			aim := l.wholeGoal([]*gpu{g}, 1)
			want := byBruteForce(t, l, aim)
			s := &moveSearch{layout: l, goal: aim, emptied: map[*gpu]bool{g: true}}
			if !s.enoughMemory(aim.leaving(), 0) {
				ruledOut++
				if want {
					t.Errorf("seed %d: enoughMemory rules out %s, which can be emptied", seed, g.Name)
				}
			}
			got, err := l.reach(t.Context(), aim, 0)
			if err != nil || got != want {
				t.Errorf("seed %d: the search empties %s: %t, want %t; error %v", seed, g.Name, got, want, err)
			}
			if got {
				possible++
			}
			l.backTo(0)
		}
	}
	if possible < 10 || ruledOut < 10 {
		t.Errorf("only %d GPUs can be emptied, and %d are ruled out", possible, ruledOut)
	}
}

func TestTheBoundsRuleOutNoWayToGainALargePartition(t *testing.T) {
	var possible, ruledOut int
	for seed := range uint64(80) {
		l := scattered(t, seed)
		for _, g := range l.gpus {
			for _, a := range g.largeAreas() {
				aim := goal{areas: []area{a}, want: l.totals}
				aim.want.large++
				if len(aim.leaving()) == 0 {
					continue
				}

				// The search itself has no such bound.
				mayGain := l.mayGainLarge(g, aim.leaving())
				gains, err := l.reach(t.Context(), aim, 0)
				l.backTo(0)
				switch {
				case err != nil || (gains && !mayGain):
					t.Errorf("seed %d: mayGainLarge rules out %s, where the search gains; error %v", seed, g.Name, err)
				case gains:
					possible++
				case !mayGain:
					ruledOut++
				}
			}
		}
	}
	if possible < 10 || ruledOut < 10 {
		t.Errorf("only %d large partitions can be gained, and %d are ruled out", possible, ruledOut)
	}
}

func TestNoEffortGoesIntoLargePartitionsThatAreRuledOut(t *testing.T) {
	hopeless := 0
	for seed := range uint64(80) {
		l := scattered(t, seed)
		var asked, mayGain bool
		for _, g := range l.gpus {
			for _, a := range g.largeAreas() {
				if pods := (goal{areas: []area{a}}).leaving(); len(pods) > 0 {
					asked, mayGain = true, mayGain || l.mayGainLarge(g, pods)
				}
			}
		}
		if !asked || mayGain {
			continue
		}

		hopeless++
		before := l.effort
		if err := l.freePartitions(t.Context()); err != nil || l.effort > before {
			t.Errorf("seed %d: the search spent an effort of %d; error %v", seed, l.effort-before, err)
		}
	}
	if hopeless < 5 {
		t.Errorf("only %d nodes can gain no large partition", hopeless)
	}
}
