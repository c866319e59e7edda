package defrag_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/room"
)

func TestSteer(t *testing.T) {
	type pods = []plantest.Pod
	for name, test := range map[string]struct {
		nodes []plantest.Node
		pods  pods
		// want are the GPUs that are closed first, after the pod's end, and in the end.
		want [3]string
	}{
		"free GPUs are closed; those that are full or harmless are not": {
			nodes: nodes(1, 2, 2, 1),
			pods:  pods{share("a0", "x", 10), share("b0", "p", 60, bare), share("c0", "q", 10, bare), share("d0", "r", 75, bare)},
			want:  [3]string{"a0+b1+c1", "a0+b1+c1", "a0"},
		},
		"the place of a later move is closed": {
			nodes: nodes(1, 1, 1, 1),
			pods:  pods{share("a0", "x", 10), share("b0", "y", 60), share("c0", "p", 65, bare), share("d0", "q", 15, bare)},
			want:  [3]string{"a0+b0+d0", "a0+b0+d0", "a0"},
		},
		"a GPU that would lose its room for a large partition is closed": {
			nodes: nodes(1, 1, 1),
			pods: pods{
				partition("a0", "x", "1g.10gb", 0), partition("b0", "p", "3g.40gb", 4, bare),
				partition("c0", "q", "4g.40gb", 0, bare), partition("c0", "r", "2g.20gb", 4, bare),
			},
			want: [3]string{"a0+b0", "a0+b0", "a0"},
		},
		"a pod's own GPU opens after its end": {
			nodes: nodes(2), pods: pods{partition("a0", "p", "1g.10gb", 6, bare), partition("a0", "x", "1g.10gb", 0)},
			want: [3]string{"a0+a1", "a1", "a0"},
		},
		"a replacement that waits for the pod's CPU can preempt nobody": {
			nodes: nodes(2, 1),
			pods: pods{
				share("a0", "x", 10, cpus("40")), share("a1", "p", 10, bare),
				{Name: "low", Node: "b", CPU: "60", Priority: -1},
			},
			want: [3]string{"a0+a1+b0", "a0+b0", "a0"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			in := build(t, test.nodes, test.pods...).Input()
			plan := mustMake(t, in, defrag.Options{})
			if len(plan.Steps) == 0 {
				t.Fatal("there are no steps")
			}
			s, err := defrag.Steer(t.Context(), in, defrag.Options{}, plan.Steps, 0)
			if err != nil {
				t.Fatal(err)
			}
			if got := [3]string{short(s.Close...), short(s.CloseAfterEnd...), short(s.Keep...)}; got != test.want || s.Pod.Name != "x" {
				t.Errorf("for pod %s of %q it closes %q, want %q for x", s.Pod.Name, outline(plan), got, test.want)
			}
		})
	}
}

func TestAStepIsCheckedAgain(t *testing.T) {
	for want, change := range map[string]func(*plantest.Cluster){
		"pod default/x is gone":                               func(c *plantest.Cluster) { c.Replace("x", "x") },
		"pod default/y no longer fits in its place on node a": func(c *plantest.Cluster) { c.AddPod(share("a1", "new", 45)) },
		"GPU a/gpu-00000000 is also held by pod default/new":  func(c *plantest.Cluster) { c.AddPod(share("a0", "new", 5)) },
		"GPU a/gpu-00000001 has become free":                  func(c *plantest.Cluster) { c.Remove("p") },
		"pod default/y may not be moved: PodDisruptionBudget web": func(c *plantest.Cluster) {
			c.AddBudget(plantest.Budget{Name: "web", Labels: map[string]string{"app": "web"}})
		},
	} {
		t.Run(want, func(t *testing.T) {
			c := build(t, nodes(2), share("a0", "x", 20), share("a0", "y", 10, web), share("a1", "p", 10, bare))
			plan := mustMake(t, c.Input(), defrag.Options{})
			change(c)
			_, err := defrag.Steer(t.Context(), c.Input(), defrag.Options{}, plan.Steps, 0)
			if outdated, ok := errors.AsType[*defrag.OutdatedError](err); !ok || !strings.HasPrefix(outdated.Reason, want) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestMakeFor(t *testing.T) {
	type pods = []plantest.Pod
	whole := plantest.GPUs(1)
	for name, test := range map[string]struct {
		nodes   []plantest.Node
		pods    pods
		wants   plantest.Requests
		options defrag.Options
		want    []string
		reason  room.ReasonKind
		problem string
	}{
		"a share": {nodes: nodes(2), pods: pods{share("a0", "x", 10), share("a1", "p", 10, bare)}, wants: whole, want: []string{"a0: x>a1"}},
		"two GPUs on one node": {
			nodes: nodes(2, 2), pods: pods{at("a0", "x", whole), at("b0", "p", whole, bare)}, wants: plantest.GPUs(2), want: []string{"a0 -b1: x>b1"},
		},
		"it fits":  {nodes: nodes(1), wants: whole, reason: room.FitsAlready},
		"no place": {nodes: nodes(2), pods: pods{share("a0", "x", 50), share("a1", "y", 50)}, wants: whole, reason: room.NoPlace},
		"another namespace": {
			nodes: nodes(2), pods: pods{share("a0", "x", 10), share("a1", "y", 10)}, wants: whole, options: defrag.Options{Namespaces: []string{"team"}},
			problem: "not selected",
		},
		"too many moves": {
			nodes: nodes(2), pods: pods{share("a0", "x", 10), share("a0", "y", 10), share("a1", "p", 10, bare)}, wants: whole, options: defrag.Options{MaxMoves: 1},
			problem: "2 moves",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := build(t, test.nodes, test.pods...)
			pending := c.AddPod(plantest.Pod{Name: "waits", Wants: test.wants})
			plan, err := defrag.MakeFor(t.Context(), c.Input(), pending, test.options)
			if none, ok := errors.AsType[*defrag.NoRoomError](err); ok && test.want == nil {
				if none.Reason != nil && none.Reason.Kind != test.reason || !strings.Contains(none.Problem, test.problem) || none.Reason == nil && test.reason != "" {
					t.Errorf("got %v, want %s%s", none, test.reason, test.problem)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(test.want, outline(plan)); diff != "" || plan.Steps[0].For.Node != "a" {
				t.Errorf("room on %s, want a; steps (-want +got):\n%s", plan.Steps[0].For.Node, diff)
			}
		})
	}
}
