package controller

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
)

func TestADeploymentOfEightIsServedAtOnce(t *testing.T) {
	for name, test := range map[string]struct {
		gpus    []int
		victims string
	}{
		"on one node":   {[]int{8}, "a1 a2 a3 a4 a5 a6 a7 a8"},
		"on four nodes": {[]int{2, 2, 2, 2}, "a1 a2 b1 b2 c1 c2 d1 d2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, test.gpus...)
			w.low(strings.Fields(test.victims)...)
			w.urgent(plantest.GPUs(1), "u1", "u2", "u3", "u4", "u5", "u6", "u7", "u8", "u9")
			w.run(20 * time.Second)
			w.expect(test.victims, "u9")
			w.counted("bound", 8)
			w.told(8, "Preempted")
		})
	}
}

func TestALaterPodOfTheSameKindJoinsTheReservation(t *testing.T) {
	for _, lag := range []time.Duration{0, 4 * time.Second} {
		w := newWorld(t, 3)
		w.low("a1", "a2", "a3")
		for _, name := range []string{"a1", "a2", "a3"} {
			w.edit(name, grace(30))
		}
		w.lag = lag
		w.urgent(plantest.GPUs(1), "u1", "u2")
		w.edit("u2", func(pod *corev1.Pod) { pod.Status.NominatedNodeName = "elsewhere" })
		w.untilReserved("a")
		w.edit("u2", func(pod *corev1.Pod) { pod.Status.NominatedNodeName = "" })
		w.run(50 * time.Second)
		if len(w.evicted) != 2 {
			t.Fatal(w)
		}
		w.expect(strings.Join(slices.Sorted(slices.Values(w.evicted)), " "), "u1@a", "u2@a")
	}
}

// A reservation is checked again when a pod joins it, and after each minute.
func TestPodsKeepTheirRoomWhileTwoVictimsOnOneGPUEnd(t *testing.T) {
	for name, test := range map[string]struct {
		grace     int64
		joinsLate bool
	}{
		"a long grace period": {grace: 120},
		"a pod joins":         {grace: 30, joinsLate: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			for _, name := range []string{"a1", "a2", "a3", "a4"} {
				w.add(plantest.Pod{Name: name, Node: "a", Wants: plantest.Share("35Gi"), Priority: -10})
				w.edit(name, grace(test.grace))
			}
			for _, name := range []string{"u1", "u2", "u3"} {
				w.urgent(plantest.Share("35Gi"), name)
			}
			if test.joinsLate {
				w.untilEvicted(3)
			}
			w.urgent(plantest.Share("35Gi"), "u4")

			w.run(time.Duration(test.grace)*time.Second + time.Minute)
			w.told(0, "PreemptionFailed")
			w.expect("a1 a2 a3 a4", "u1@a", "u2@a", "u3@a", "u4@a")
		})
	}
}

func TestSmallPodsShareTheRoomOfOneVictim(t *testing.T) {
	w := newWorld(t, 2)
	w.add(plantest.Pod{Name: "a1", Node: "a", Wants: plantest.GPUs(1), Priority: -20})
	w.low("a2")
	w.urgent(plantest.Share("10Gi"), "u1", "u2", "u3")
	w.run(time.Minute)
	w.expect("a1", "u1@a", "u2@a", "u3@a")
}

func TestOnlyTheVictimsOfPodsThatStillWaitAreEvicted(t *testing.T) {
	w := newWorld(t, 2)
	w.add(plantest.Pod{Name: "a1", Node: "a", Wants: plantest.GPUs(1), Priority: -20})
	w.low("a2")
	w.urgent(plantest.GPUs(1), "u1", "u2")
	w.untilReserved("a")
	w.remove("u2")
	w.run(time.Minute)
	w.expect("a1", "u1@a")
}

func TestTheHigherPriorityComesFirst(t *testing.T) {
	w := newWorld(t, 1)
	w.low("a1")
	w.add(plantest.Pod{Name: "middle", Wants: plantest.GPUs(1), Priority: 500, Age: 2 * time.Hour})
	w.urgent(plantest.GPUs(1), "urgent")
	w.run(time.Minute)
	w.expect("a1", "urgent@a", "middle")
	w.told(0, "middle Preempting")
}

func TestPodsOfDifferentKindsCannotUseEachOthersNodes(t *testing.T) {
	w := newWorld(t, 2, 1)
	w.low("a1", "a2", "b1")
	w.edit("a2", grace(30))
	w.edit("b1", grace(30))
	w.urgent(plantest.GPUs(2), "large")
	w.urgent(plantest.GPUs(1), "small")
	w.run(45 * time.Second)
	w.expect("a1 a2 b1", "large@a", "small@b")
}

func TestPodsOfDifferentKindsShareANode(t *testing.T) {
	w := newWorld(t, 3)
	w.low("a1", "a2", "a3")
	w.urgent(plantest.GPUs(2), "large")
	w.urgent(plantest.GPUs(1), "small")
	w.run(30 * time.Second)
	w.expect("a1 a2 a3", "large@a", "small@a")
	w.told(0, "NotPreempting")
}

func TestAPodOfHigherPriorityTakesOverAReservation(t *testing.T) {
	for name, arrive := range map[string]func(*world){
		"before the evictions": func(w *world) { w.options.Delay = 0; w.untilReserved("a") },
		"while victims end":    func(w *world) { w.untilEvicted(2) },
		"after the first":      func(w *world) { w.run(15 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			w.low("a1", "a2")
			w.edit("a2", grace(30))
			w.urgent(plantest.GPUs(2), "urgent")
			arrive(w)
			w.add(plantest.Pod{Name: "critical", Wants: plantest.GPUs(1), Priority: 2000})
			w.run(time.Minute)
			w.expect("a1 a2", "critical@a", "urgent")
			w.told(1, "urgent NotPreempting: Its room on node a is now reserved for a pod of higher priority")
			w.counted("superseded", 1)
		})
	}
}

func TestABudgetIsCountedAcrossReservations(t *testing.T) {
	for name, add := range map[string]func(*world){
		"of one kind":  func(w *world) { w.urgent(plantest.GPUs(2), "u1", "u2") },
		"of two kinds": func(w *world) { w.urgent(plantest.GPUs(2), "u1"); w.urgent(plantest.GPUs(2), "u2") },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2, 2)
			w.cluster.AddBudget(plantest.Budget{Name: "three", Allowed: 3})
			w.low("a1", "a2", "b1", "b2")
			w.lag = 20 * time.Second
			add(w)
			w.run(2 * time.Minute)
			w.expect("a1 a2", "u1@a", "u2")
		})
	}
}

func TestTheRateLimitSplitsNoSetAndStarvesNone(t *testing.T) {
	w := newWorld(t, 1, 4, 1)
	w.options.EvictionsPerMinute = 2
	w.add(plantest.Pod{Name: "a1", Node: "a", Wants: plantest.GPUs(1), Priority: -20})
	w.low("b1", "b2", "b3", "b4", "c1")
	for name, priority := range map[string]int32{"first": 3000, "last": 1000} {
		w.add(plantest.Pod{Name: name, Wants: plantest.GPUs(1), Priority: priority})
	}
	w.add(plantest.Pod{Name: "large", Wants: plantest.GPUs(4), Priority: 2000})
	// One eviction leaves one, which the pod of lower priority must not use. The bucket is full after 30 s.
	w.run(29 * time.Second)
	w.expect("a1", "first@a", "large", "last")
	w.told(2, "the limit on evictions per minute is reached")
	// Four evictions leave a debt of two, so the next one is due 90 s later.
	w.run(85 * time.Second)
	w.expect("a1 b1 b2 b3 b4", "large@b", "last")
	w.run(30 * time.Second)
	w.expect("a1 b1 b2 b3 b4 c1", "last@c")
}

func TestManyPodsWithoutRoomCostFewPlansAndStarveNobody(t *testing.T) {
	w := newWorld(t, 1)
	w.low("a1")
	for i := range 40 {
		w.add(plantest.Pod{Name: "large" + strings.Repeat("x", i), Wants: plantest.GPUs(2), Priority: 2000})
	}
	w.urgent(plantest.GPUs(1), "urgent")
	w.run(30 * time.Second)
	w.expect("a1", "urgent@a")
	w.told(40, "NotPreempting")
	if w.decoded > 31 {
		t.Errorf("the cluster was decoded %d times", w.decoded)
	}
}
