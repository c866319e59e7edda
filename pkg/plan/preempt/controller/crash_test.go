package controller

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

// twoSets has a pod for which either node's two pods would do; those on a are cheaper.
func twoSets(t *testing.T) *world {
	w := newWorld(t, 2, 2)
	w.low("a1", "a2")
	for _, name := range []string{"b1", "b2"} {
		w.add(plantest.Pod{Name: name, Node: "b", Wants: plantest.GPUs(1), Priority: -5, Edit: func(pod *corev1.Pod) {
			pod.Spec.PreemptionPolicy = new(corev1.PreemptNever) // Or its replacement would preempt in turn.
		}})
	}
	w.urgent(plantest.GPUs(2), "urgent")
	return w
}

func (w *world) untilSettled(limit time.Duration) {
	w.Helper()
	w.until(limit, func() bool {
		return w.find("urgent").Spec.NodeName != "" && !reservation.Marked(w.nodes["a"]) && !reservation.Marked(w.nodes["b"])
	})
}

var errTimeout = apierrors.NewTimeoutError("no answer", 0)

func TestAFaultAtAnyRequestCostsNoSecondSetOfVictims(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	faults := map[string]func(w *world, do func() error) error{
		"the request is lost": func(*world, func() error) error { return errTimeout },
		"the answer is lost":  func(_ *world, do func() error) error { return errors.Join(errTimeout, do()) },
		"killed before it":    func(w *world, _ func() error) error { w.kill(time.Second); return errKilled },
		"killed after it":     func(w *world, do func() error) error { defer w.kill(time.Second); return errors.Join(errKilled, do()) },
		"killed after it, for long": func(w *world, do func() error) error {
			defer w.kill(20 * time.Minute)
			return errors.Join(errKilled, do())
		},
		"it takes effect late": func(w *world, do func() error) error {
			w.after(3*time.Second, func() { w.errors = append(w.errors, do()) })
			return errTimeout
		},
	}
	for _, lag := range []time.Duration{0, 15 * time.Second} {
		var requests []string
		clean := twoSets(t)
		clean.lag, clean.intercept = lag, func(request string, do func() error) error {
			requests = append(requests, request)
			return do()
		}
		clean.untilSettled(time.Minute)
		for name, fault := range faults {
			for n, request := range requests {
				// A read changes nothing, so these two stand for the other faults.
				reads := strings.HasPrefix(request, "get") || strings.HasPrefix(request, "list")
				if reads && name != "the request is lost" && name != "killed before it" {
					continue
				}
				t.Run(fmt.Sprintf("lag %s/%s/%d %s", lag, name, n+1, request), func(t *testing.T) {
					w := twoSets(t)
					w.lag, w.intercept = lag, func(_ string, do func() error) error {
						if w.requests == n+1 {
							return fault(w, do)
						}
						return do()
					}
					w.untilSettled(25 * time.Minute)
					w.run(2 * time.Minute)
					w.expect("a1 a2", "urgent@a")
					if w.requests <= n {
						t.Errorf("the fault did not happen")
					}
				})
			}
		}
	}
}

func TestAProcessThatIsKilledAfterEachWriteGetsThere(t *testing.T) {
	w := twoSets(t)
	w.intercept = func(request string, do func() error) error {
		err := do()
		if len(w.writes) > 0 && w.writes[len(w.writes)-1] == request && !strings.HasPrefix(request, "try") {
			w.kill(20 * time.Second)
		}
		return err
	}
	w.untilSettled(10 * time.Minute)
	w.expect("a1 a2", "urgent@a")
}

func TestAnOutageOfTheAPIServerBetweenTwoEvictions(t *testing.T) {
	w := twoSets(t)
	var back time.Time
	w.intercept = func(request string, do func() error) error {
		if request == "evict a2" && back.IsZero() {
			back = w.now.Add(10 * time.Minute)
		}
		if w.now.Before(back) {
			return errTimeout
		}
		return do()
	}
	w.untilSettled(11 * time.Minute)
	w.expect("a1 a2", "urgent@a")
}

func TestAReservationThatArrivesAfterASecondOneIsDropped(t *testing.T) {
	w := twoSets(t)
	w.intercept = func(request string, do func() error) error {
		if request != "reserve a" {
			return do()
		}
		// Node b becomes the better one, without a change of node a.
		w.edit("a1", func(pod *corev1.Pod) { pod.Spec.Priority = new(int32(0)) })
		w.after(5*time.Second, func() { w.errors = append(w.errors, do()) })
		return errTimeout
	}
	w.run(time.Minute)
	w.expect("b1 b2", "urgent@b")
	if !slices.Contains(w.writes, "reserve a") {
		t.Errorf("the late write did not happen\n%s", w)
	}
}

func TestNobodyIsEvictedWhileTheCacheIsStale(t *testing.T) {
	w := twoSets(t)
	w.staleSince = w.now
	w.run(time.Minute)
	if len(w.writes) > 0 || w.process.blind.Check(nil) == nil {
		t.Fatalf("it writes, or is ready\n%s", w)
	}
	w.staleSince = time.Time{}
	w.untilReserved("a")
	w.staleSince = w.now
	w.run(3 * time.Minute)
	w.expect("", "urgent")
	w.staleSince = time.Time{}
	w.run(time.Minute)
	w.expect("a1 a2", "urgent@a")
}

func TestWhatACacheHasMissedEvictsNobody(t *testing.T) {
	for name, missed := range map[string]func(*world){
		"the pod is gone":        func(w *world) { w.remove("urgent") },
		"the pod is on its way":  func(w *world) { w.edit("urgent", func(pod *corev1.Pod) { pod.Status.NominatedNodeName = "c" }) },
		"a budget for one":       func(w *world) { w.cluster.AddBudget(plantest.Budget{Name: "one", Allowed: 1}); w.commit() },
		"the node is cordoned":   func(w *world) { w.editNode("a", func(n *corev1.Node) { n.Spec.Unschedulable = true }) },
		"the GPUs are withdrawn": func(w *world) { w.frozen["a"] = w.published("a")[:0]; w.commit() },
		"a victim was replaced by a pod of higher priority": func(w *world) {
			w.remove("a2")
			w.add(plantest.Pod{Name: "a3", Node: "a", Wants: plantest.GPUs(1), Priority: 2000})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			w.low("a1", "a2")
			w.urgent(plantest.GPUs(2), "urgent")
			w.lag = time.Hour
			w.run(tick)
			missed(w)
			w.run(20 * time.Second)
			w.until(25*time.Second, func() bool { return !w.reserved("a") })
			w.expect("")
		})
	}
}

func TestWhatIsLeftOnANodeIsRemoved(t *testing.T) {
	taint := corev1.Taint{Key: reservation.TaintKey, Value: "x", Effect: corev1.TaintEffectNoSchedule}
	other := corev1.Taint{Key: "apportion.dev/reserved", Value: "x", Effect: corev1.TaintEffectNoSchedule}
	const deadline = `"value":"x","deadline":"2099-01-01T00:00:00Z"`
	for name, text := range map[string]string{
		"no record":             "",
		"a damaged record":      "{",
		"a newer record":        `{"version":2}`,
		"a pod that is gone":    `{"version":1,"pods":[{"namespace":"default","name":"gone","uid":"x","victims":["pod-default-a1"]}],` + deadline + `}`,
		"an impossible name":    `{"version":1,"pods":[{"namespace":"default","name":"a/b","uid":"x"}],` + deadline + `}`,
		"a failure that is old": `{"version":1,"failures":[{"namespace":"default","name":"gone","uid":"x","count":1}]}`,
		"victims that it must not have": `{"version":1,"pods":[{"namespace":"default","name":"waits","uid":"pod-default-waits",` +
			`"victims":["pod-default-a1","pod-default-b1"]}],` + deadline + `}`,
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, 1)
			w.add(plantest.Pod{Name: "a1", Node: "a", Wants: plantest.GPUs(1), Priority: 5})
			w.add(plantest.Pod{Name: "b1", Node: "b", Wants: plantest.GPUs(1), Priority: 5})
			w.add(plantest.Pod{Name: "waits", Wants: plantest.GPUs(1), Priority: 5})
			w.editNode("a", func(n *corev1.Node) {
				n.Spec.Taints = []corev1.Taint{taint, other}
				if text != "" {
					n.Annotations = map[string]string{reservation.Annotation: text}
				}
			})
			w.run(2 * time.Minute)
			w.expect("")
			if got := w.nodes["a"].Spec.Taints; !slices.Equal(got, []corev1.Taint{other}) {
				t.Errorf("the taints are %v", got)
			}
		})
	}
}

func TestANewLeaderFindsAReservationThatItsCacheLacks(t *testing.T) {
	w := twoSets(t)
	w.lag = 15 * time.Second
	w.run(tick)
	w.edit("a1", func(pod *corev1.Pod) { pod.Spec.Priority = new(int32(0)) })
	w.untilReserved("a")
	// The new leader's cache shows that node b has become the better one, but not the reservation.
	w.options.Delay = 0
	w.kill(14 * time.Second)
	w.run(time.Minute)
	if i := slices.Index(w.writes, "reserve b"); i >= 0 && i < slices.Index(w.writes, "release a") {
		t.Errorf("the pod had two reservations\n%s", w)
	}
	w.expect("a1 a2", "urgent@a")
}

// The old deadline would end the reservation while the victims still run.
func TestLateEvictionsAreRecordedFirst(t *testing.T) {
	w := twoSets(t)
	w.untilReserved("a")
	first, _ := reservation.Held(w.nodes["a"])
	w.kill(45 * time.Second)

	w.intercept = func(request string, do func() error) error {
		record, _ := reservation.Held(w.nodes["a"])
		if request == "evict a1" && !record.Pods[0].Deadline.After(first.Pods[0].Deadline) {
			t.Errorf("a1 is evicted under the deadline %s", record.Pods[0].Deadline)
		}
		return do()
	}
	w.run(2 * time.Minute)
	w.expect("a1 a2", "urgent@a")
}
