package defrag_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

func spread(gpu, name string, edits ...func(*plantest.Pod)) plantest.Pod {
	return at(gpu, name, plantest.SpreadShare("10Gi"), edits...)
}

func TestPodsThatSpreadAreKeptApart(t *testing.T) {
	type pods = []plantest.Pod
	for name, test := range map[string]struct {
		pods pods
		// ended is a pod that has left, so that the next one on its GPU is alone with a later turn.
		ended string
		want  []string
	}{
		"two that spread":               {pods: pods{spread("a0", "x"), spread("a1", "p", bare)}},
		"the first turn is free":        {pods: pods{spread("a0", "x"), spread("a1", "old"), spread("a1", "p", bare)}, ended: "old"},
		"the pod has a later turn":      {pods: pods{spread("a0", "old"), spread("a0", "x"), spread("a1", "p", bare)}, ended: "old"},
		"the other pod does not spread": {pods: pods{spread("a0", "x"), share("a1", "p", 10, bare)}, want: []string{"a0: x>a1"}},
		"the pod does not spread":       {pods: pods{share("a0", "x", 10), spread("a1", "p", bare)}, want: []string{"a0: x>a1"}},
		"the pod gets an earlier turn":  {pods: pods{spread("a0", "old"), spread("a0", "x"), share("a1", "p", 10, bare)}, ended: "old", want: []string{"a0: x>a1"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := build(t, nodes(2), test.pods...)
			if test.ended != "" {
				c.Remove(test.ended)
			}
			if diff := cmp.Diff(test.want, outline(mustMake(t, c.Input(), defrag.Options{}))); diff != "" {
				t.Errorf("steps (-want +got):\n%s", diff)
			}
		})
	}
}

func TestThePlanSaysThatPodsAreKeptApart(t *testing.T) {
	for neighbor, want := range map[int]defrag.Blocked{
		10: {Pod: "default/x", Obstacle: simulate.Obstacle{Kind: defrag.ObstacleSpreads}},
		65: {Obstacle: simulate.Obstacle{Kind: defrag.ObstacleNoRoom}},
	} {
		c := build(t, nodes(2), spread("a0", "x"), spread("a1", "p", bare), share("a1", "q", neighbor, bare))
		got := mustMake(t, c.Input(), defrag.Options{}).Blocked[0]
		if got.Pod != want.Pod || got.Obstacle != want.Obstacle {
			t.Errorf("with %dGi more in use on the other GPU, it says %+v, want %+v", neighbor, got, want)
		}
	}
}

func TestAReplacementIsSteeredAwayFromPodsThatSpread(t *testing.T) {
	in := build(t, nodes(1, 1, 1, 1), spread("a0", "x"), share("b0", "p", 60, bare), spread("c0", "q", bare), share("d0", "r", 10, bare)).Input()
	steering, err := defrag.Steer(t.Context(), in, defrag.Options{}, mustMake(t, in, defrag.Options{}).Steps, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got := short(steering.Close...); got != "a0+c0" {
		t.Errorf("it closes %s, want a0+c0", got)
	}
}

func TestPodsThatSpreadAreJoinedForAPendingPod(t *testing.T) {
	c := build(t, nodes(2), spread("a0", "x"), spread("a1", "p", bare))
	pending := c.AddPod(plantest.Pod{Name: "waits", Wants: plantest.GPUs(1)})
	plan, err := defrag.MakeFor(t.Context(), c.Input(), pending, defrag.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"a0: x>a1"}, outline(plan)); diff != "" {
		t.Errorf("steps (-want +got):\n%s", diff)
	}

	if _, err := defrag.Steer(t.Context(), c.Input(), defrag.Options{}, plan.Steps, 0); err != nil {
		t.Errorf("the step cannot be carried out: %v", err)
	}
}
