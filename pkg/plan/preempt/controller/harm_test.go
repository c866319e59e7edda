package controller

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/kubescheduler"
	"apportion.dev/apportion/pkg/protocol/reservation"
	"apportion.dev/apportion/pkg/testing/samples"
)

// These tests are about who else pays for a preemption.

const deviceQuota = plantest.Driver + ".deviceclass.resource.k8s.io/devices"

func quotaOf(namespace string, hard, used int) *corev1.ResourceQuota {
	amount := func(n int) corev1.ResourceList {
		return corev1.ResourceList{deviceQuota: *resource.NewQuantity(int64(n), resource.DecimalSI)}
	}
	return &corev1.ResourceQuota{Namespace: namespace, Name: "q", Status: corev1.ResourceQuotaStatus{Hard: amount(hard), Used: amount(used)}}
}

func withVolume(pod *corev1.Pod) {
	pod.Spec.Volumes = []corev1.Volume{{Name: "v", PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}
}

// addVolume adds the claim of [withVolume], which is bound unless it has no access mode.
func addVolume(in *simulate.Input, namespace string, modes ...corev1.PersistentVolumeAccessMode) {
	claim := &corev1.PersistentVolumeClaim{Namespace: namespace, Name: "data", Spec: corev1.PersistentVolumeClaimSpec{AccessModes: modes}}
	if in.VolumeClaims = append(in.VolumeClaims, claim); len(modes) > 0 {
		claim.Spec.VolumeName, in.Volumes = namespace, append(in.Volumes, &corev1.PersistentVolume{Name: namespace})
	}
}

func toleratesAll(pod *corev1.Pod) {
	pod.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
}

func onlyOn(node string) func(*corev1.Pod) {
	return func(pod *corev1.Pod) { pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: node} }
}

func TestNobodyIsEvictedOnAnAssumption(t *testing.T) {
	volume := func(modes ...corev1.PersistentVolumeAccessMode) func(*simulate.Input) {
		return func(in *simulate.Input) { addVolume(in, "prod", modes...) }
	}
	quota := func(hard, used int) func(*simulate.Input) {
		return func(in *simulate.Input) {
			in.Quotas = []*corev1.ResourceQuota{quotaOf("prod", hard, used)}
			addVolume(in, "prod", corev1.ReadWriteMany)
		}
	}
	for name, test := range map[string]struct {
		change func(*simulate.Input)
		told   string
	}{
		"a quota of 0":            {quota(0, 0), "ResourceQuota q allows 0 of"},
		"a quota that is used up": {quota(4, 3), "with 3 used and 2 more needed"},
		"a quota with room":       {quota(4, 2), ""},
		"an unbound volume":       {volume(), "PersistentVolumeClaim data is not bound"},
		"a volume for one pod":    {volume(corev1.ReadWriteOncePod), "pod reader uses its PersistentVolumeClaim data"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			w.change = test.change
			w.low("a1", "a2")
			w.add(plantest.Pod{Namespace: "prod", Name: "reader", Node: "a", Priority: 1000, Edit: withVolume})
			w.add(plantest.Pod{Namespace: "prod", Name: "urgent", ExtendedGPUs: 2, Priority: 1000, Edit: withVolume})
			if w.run(time.Minute); test.told == "" {
				w.expect("a1 a2", "urgent@a")
				return
			}
			w.expect("", "urgent")
			w.told(1, test.told)
		})
	}
}

func TestAQuotaCountsForAllHolds(t *testing.T) {
	w := newWorld(t, 2)
	w.change = func(in *simulate.Input) {
		in.Quotas = []*corev1.ResourceQuota{quotaOf("prod", 1, len(w.bound))}
	}
	w.add(plantest.Pod{Name: "a1", Node: "a", Wants: plantest.GPUs(1), Priority: -20})
	w.low("a2")
	for _, name := range []string{"u1", "u2"} {
		w.add(plantest.Pod{Namespace: "prod", Name: name, ExtendedGPUs: 1, Priority: 1000})
	}
	w.run(time.Minute)
	w.expect("a1", "u1@a", "u2")
}

func TestTheRoomOfASlowPodCountsOnceAndWithItsTime(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.low("a1", "b1", "b2", "b3")
	w.edit("a1", grace(3600))
	w.terminate("a1")
	w.urgent(plantest.GPUs(1), "u1", "u2", "u3", "u4", "u5")
	w.run(20 * time.Second)
	if len(w.bound) != 3 {
		t.Fatalf("%d pods are bound, want 3\n%s", len(w.bound), w)
	}
	w.told(1, "Reserved room on node a, where pods are already terminating")
	w.run(time.Hour)
	w.expect("b1 b2 b3", "u4@a", "u5")
}

func TestALongGracePeriodHoldsTheGPUsAndNothingElse(t *testing.T) {
	w := newWorld(t, 4)
	w.low("a1", "a2", "a3")
	w.add(plantest.Pod{Name: "shared", Node: "a", Wants: plantest.Share("10Gi"), Priority: 5000})
	w.edit("a3", grace(3600))
	w.urgent(plantest.GPUs(3), "urgent")
	w.run(time.Minute)
	w.add(plantest.Pod{Name: "agent", Priority: -10})
	w.add(plantest.Pod{Name: "small", Wants: plantest.Share("1Gi"), Priority: 2000})
	w.until(time.Second, func() bool { return len(w.bound) == 2 })
	w.kill(10 * time.Minute)
	w.run(time.Hour)
	w.expect("a1 a2 a3", "urgent@a", "a1r", "a2r")
	w.told(0, "PreemptionFailed")
}

func TestAHoldEndsWithoutTheOperator(t *testing.T) {
	w := twoSets(t)
	w.untilEvicted(2)
	w.kill(24 * time.Hour)
	w.until(31*time.Minute, func() bool { return len(w.cordoned["a"]) == 0 })
}

func TestAPodThatFitsBesideAHoldOnItsGPUDoesNotWaitForIt(t *testing.T) {
	w := newWorld(t, 1)
	w.add(plantest.Pod{Name: "a1", Node: "a", Wants: plantest.Share("60Gi"), Priority: -10, Edit: grace(600)})
	w.urgent(plantest.Share("60Gi"), "urgent")
	w.untilEvicted(1)
	w.add(plantest.Pod{Name: "small", Wants: plantest.Share("1Gi"), Priority: 2000})
	w.until(10*time.Second, func() bool { return len(w.bound) == 1 })
	w.run(11 * time.Minute)
	w.expect("a1", "urgent@a", "small@a", "a1r")
}

func TestEightJobsRunWithinOneGracePeriod(t *testing.T) {
	for _, gpus := range [][]int{{8}, {4, 4}} {
		w := newWorld(t, gpus...)
		var victims []string
		for i := range 8 {
			victims = append(victims, fmt.Sprintf("%c%d", 'a'+i/gpus[0], i))
			w.add(plantest.Pod{Name: victims[i], Node: victims[i][:1], Wants: plantest.GPUs(1), Priority: -10, Edit: grace(int64(113 + i))})
			// Each has a template of its own.
			w.add(plantest.Pod{Name: fmt.Sprint("job", i), Owner: "Job", Wants: plantest.GPUs(1), Priority: 1000})
		}
		w.until(150*time.Second, func() bool { return len(w.bound) == 8 })
		w.run(5 * time.Second)
		w.expect(strings.Join(victims, " "))
	}
}

func TestWhatATenantWritesAndWhoIsEvicted(t *testing.T) {
	tolerant := plantest.GPUs(1)
	tolerant[0].Exactly.Tolerations = []resourceapi.DeviceToleration{{Operator: resourceapi.DeviceTolerationOpExists}}
	scheduler := func(name string) func(*corev1.Pod) { return func(pod *corev1.Pod) { pod.Spec.SchedulerName = name } }
	for name, test := range map[string]struct {
		lowest plantest.Pod
		victim string
	}{
		"the label of a group":       {plantest.Pod{Labels: map[string]string{"scheduling.x-k8s.io/pod-group": "mine"}}, "lowest"},
		"GKE's profile":              {plantest.Pod{Edit: scheduler("gke.io/optimize-utilization-scheduler")}, "lowest"},
		"a profile that is listed":   {plantest.Pod{Edit: scheduler("packing")}, "lowest"},
		"another scheduler":          {plantest.Pod{Edit: scheduler("volcano")}, "a2"},
		"a toleration of all taints": {plantest.Pod{Edit: toleratesAll}, "a2"},
		"the same in its claim":      {plantest.Pod{Wants: tolerant}, "a2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			w.change = func(in *simulate.Input) {
				in.Classes[0].Annotations = map[string]string{kubescheduler.Annotation: "spreading, packing"}
			}
			pod := test.lowest
			if pod.Name, pod.Node, pod.Priority = "lowest", "a", -20; pod.Wants == nil {
				pod.Wants = plantest.GPUs(1)
			}
			w.add(pod)
			w.low("a2")
			w.add(plantest.Pod{Name: "urgent", Wants: plantest.GPUs(1), Priority: 1000, Edit: scheduler("packing")})
			w.until(time.Minute, func() bool { return len(w.bound) > 0 })
			w.run(time.Second)
			w.expect(test.victim, "urgent@a")
		})
	}
}

func TestAPodIsToldOfAVictimThatWouldComeBack(t *testing.T) {
	w := newWorld(t, 1)
	w.add(plantest.Pod{Name: "a1", Node: "a", Wants: plantest.GPUs(1), Priority: -10, Edit: toleratesAll})
	w.urgent(plantest.GPUs(1), "urgent")
	w.run(time.Minute)
	w.expect("", "urgent")
	w.told(1, "its replacement would take the room again")
}

func TestTheNodeIsTaintedWhereACordonWouldNotKeepTheRoom(t *testing.T) {
	for name, prepare := range map[string]func(w *world, seconds int64){
		"an older plugin": func(w *world, seconds int64) {
			w.oldPlugin = true
			w.add(plantest.Pod{Name: "a2", Node: "a", Wants: plantest.GPUs(1), Priority: -10, Edit: grace(seconds)})
		},
		"a victim for processors": func(w *world, seconds int64) {
			w.add(plantest.Pod{Name: "a2", Node: "a", CPU: "60", Priority: -10, Edit: grace(seconds)})
		},
		"a named claim": func(w *world, seconds int64) {
			w.add(plantest.Pod{Name: "a2", Node: "a", Wants: plantest.GPUs(1), SharedClaim: "kept", Priority: -10, Edit: grace(seconds)})
		},
	} {
		for seconds, victims := range map[int64]string{60: "a1 a2 a3", 601: ""} {
			t.Run(fmt.Sprint(name, "/", seconds), func(t *testing.T) {
				// The victim that matters is neither the first nor the last.
				w := newWorld(t, 3)
				w.low("a1")
				prepare(w, seconds)
				w.low("a3")
				w.add(plantest.Pod{Name: "urgent", Wants: plantest.GPUs(3), CPU: "8", Priority: 1000})
				w.run(2 * time.Minute)
				if victims == "" {
					w.expect("", "urgent")
					w.told(1, "grace period of more than 10 minutes")
					return
				}
				w.expect(victims, "urgent@a")
				if again, bound := w.bound["a2r"]; bound && again.Before(w.bound["urgent"]) {
					t.Errorf("a replacement took the room\n%s", w)
				}
			})
		}
	}
}

// A pod that nothing keeps out takes a GPU whenever one is freed.
func TestEvictionsInVainCountAgainstTheWorkload(t *testing.T) {
	w := newWorld(t, 1, 1, 1, 1)
	w.low("a1", "b1", "c1", "d1")
	job := func(name string) {
		w.add(plantest.Pod{Name: name, Wants: plantest.GPUs(1), Priority: 1000, Edit: func(pod *corev1.Pod) { pod.OwnerReferences[0].Name = "job" }})
	}
	job("u0")
	for round, pause := range []time.Duration{time.Minute, 5 * time.Minute, 55 * time.Minute} {
		w.until(90*time.Second, func() bool { return len(w.evicted) > round })
		node := w.evicted[round][:1]
		w.until(time.Minute, func() bool { return w.cluster.Clone().Bind(fmt.Sprint("u", round), node, nil) })
		w.add(plantest.Pod{Name: node + "thief", Node: node, Wants: plantest.GPUs(1), Priority: 2000})
		w.until(time.Minute, func() bool { return !w.reserved(node) })
		w.counted("lost", 1)
		// Neither a restart nor a new pod ends the pause.
		w.kill(time.Second)
		w.remove(fmt.Sprint("u", round))
		job(fmt.Sprint("u", round+1))
		if w.run(pause - 2*time.Second); len(w.evicted) != round+1 {
			t.Fatalf("the pause of %s was not kept\n%s", pause, w)
		}
	}
	w.told(1, "No more pods will be evicted for it")
	w.remove("u3")
	w.until(10*time.Minute, func() bool { return !slices.ContainsFunc(w.present().Nodes, reservation.Marked) })
}

func TestAVictimsReplacementIsNotEvictedForTheSamePod(t *testing.T) {
	w := newWorld(t, 1, 1)
	w.add(plantest.Pod{Name: "a1", Node: "a", Wants: plantest.GPUs(1), Priority: -10, Edit: grace(30)})
	w.add(plantest.Pod{Name: "b1", Node: "b", Wants: plantest.GPUs(1), Priority: 5000})
	w.urgent(plantest.GPUs(1), "urgent")
	w.untilEvicted(1)
	w.add(plantest.Pod{Name: "critical", Wants: plantest.GPUs(1), Priority: 2000, Edit: onlyOn("a")})
	w.run(time.Minute)
	w.unscheduled["urgent"] = true
	w.remove("b1")
	w.run(5 * time.Minute)
	w.expect("a1", "critical@a", "a1r@b", "urgent")
}

func TestAReservationOf5202e85IsFinished(t *testing.T) {
	var old corev1.Node
	if err := json.Unmarshal(samples.Read(t, "5202e85/reserved-node.json"), &old); err != nil {
		t.Fatal(err)
	}
	record, _ := reservation.Held(&old)
	for _, oldPlugin := range []bool{false, true} {
		w := newWorld(t, 4)
		w.oldPlugin, w.now = oldPlugin, record.Deadline.Add(-time.Minute)
		w.low("a0", "a1", "a2", "a3")
		w.add(plantest.Pod{Namespace: "scene-12", Name: "urgent", Wants: plantest.GPUs(4), Priority: 1000, Edit: func(pod *corev1.Pod) {
			pod.UID, pod.Spec.Tolerations = record.Pods[0].UID, []corev1.Toleration{record.Toleration()}
		}})
		text := old.Annotations[reservation.Annotation]
		for i, uid := range record.Pods[0].Victims {
			text = strings.ReplaceAll(text, string(uid), string(w.find(fmt.Sprint("a", i)).UID))
		}
		w.editNode("a", func(n *corev1.Node) {
			n.Annotations, n.Spec.Taints = map[string]string{reservation.Annotation: text}, old.Spec.Taints
		})
		w.terminate("a0") // The old operator got so far.
		w.run(time.Minute)
		w.expect("a1 a2 a3", "urgent@a")
		w.counted("bound", 1)
	}
}
