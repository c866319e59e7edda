package preemption

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/cluster"
)

// bystander holds GPUs that a scenario does not need, at a priority that keeps it from being evicted.
func bystander(count int) app { return app{name: "bystander", priority: urgent, claim: gpus(count)} }

// twoChoices fills the node. The cheapest room for a whole GPU is that of the two shares, whose priority
// is the lowest; an operator that chose again would find "second-choice".
func (s *scene) twoChoices(grace int64) {
	s.t.Helper()
	s.deploy(bystander(2), app{name: "second-choice", priority: low, claim: gpus(1)},
		app{name: "quick", priority: lowest, claim: share("30Gi")}, app{name: "slow", priority: lowest, claim: share("30Gi"), grace: grace})
}

// mostCPU is more than half of the node's processors.
func (r *rig) mostCPU(t *testing.T) corev1.ResourceList {
	t.Helper()
	return corev1.ResourceList{corev1.ResourceCPU: *resource.NewMilliQuantity(r.node(t).Status.Allocatable.Cpu().MilliValue()*6/10, resource.DecimalSI)}
}

func (r *rig) testTurningItOn(t *testing.T) {
	s := r.newScene(t)
	s.twoChoices(0)
	s.create(app{name: "urgent", priority: urgent, claim: gpus(1)})
	t.Log("kube-scheduler:", s.awaitEvent("urgent", "FailedScheduling", "Preemption is not helpful"))
	if text := r.apportion(t, "preflight"); !strings.Contains(text, "preemption.enabled=true") {
		t.Errorf("preflight does not recommend preemption:\n%s", text)
	}
	wantVictims := func(who, text string) {
		t.Helper()
		t.Logf("%s:\n%s", who, text)
		for name, want := range map[string]bool{"quick": true, "slow": true, "second-choice": false, "bystander": false} {
			if got := strings.Contains(text, s.history.of(name, 0).pod.Name); got != want {
				t.Errorf("%s names %s: %t, want %t", who, name, got, want)
			}
		}
	}
	wantVictims("apportion explain", r.apportion(t, "explain", "pod", "urgent", "--namespace", s.namespace))

	if !testing.Short() {
		r.configure(t, dryRun)
		wantVictims("the dry run", s.awaitEvent("urgent", "WouldPreempt", ""))
		s.awaitEvent("slow", "WouldPreempt", "would be evicted")
	}
	s.wantDeleted()
	r.wantNoLeftovers(t)

	r.configure(t, on)
	s.wantRoom("urgent", "quick", "slow")
	wantVictims("the operator", s.awaitEvent("urgent", "Preempting", ""))
	if text := r.apportion(t, "preflight"); strings.Contains(text, "preemption.enabled") {
		t.Errorf("preflight still recommends preemption:\n%s", text)
	}
}

func (r *rig) testRoom(t *testing.T) {
	r.configure(t, on)
	const gpu = "nvidia.com/gpu"
	shares := []app{{name: "a", claim: share("10Gi")}, {name: "b", claim: share("20Gi"), grace: 2}, {name: "c", claim: share("40Gi")}}
	partitions := []app{{name: "a", claim: partition("3g.40gb")}, {name: "b", claim: partition("1g.10gb"), grace: 2}}
	four := func(a app) (apps []app) {
		for i, name := range []string{"a", "b", "c", "d"} {
			a.name, a.grace = name, int64(2*i)
			apps = append(apps, a)
		}
		return apps
	}
	for _, test := range []struct {
		name    string
		urgent  app
		victims []app
	}{
		{"a GPU from a GPU", app{claim: gpus(1)}, []app{{name: "a", claim: gpus(1)}}},
		{"a GPU from shares", app{claim: gpus(1)}, shares},
		{"a GPU from partitions", app{claim: gpus(1)}, partitions},
		{"a partition from a GPU", app{claim: partition("3g.40gb")}, []app{{name: "a", claim: gpus(1)}}},
		{"four GPUs from four pods", app{claim: gpus(4)}, four(app{claim: gpus(1)})},
		{"a GPU and processors", app{claim: gpus(1), limits: r.mostCPU(t)}, []app{{name: "a", claim: gpus(1)}, {name: "b", limits: r.mostCPU(t)}}},
		{"extended: a GPU from a GPU", app{limits: limit(gpu, 1)}, []app{{name: "a", limits: limit(gpu, 1)}}},
		{"extended: a GPU from shares", app{limits: limit(gpu, 1)}, shares},
		{"extended: a GPU from partitions", app{limits: limit(gpu, 1)}, partitions},
		{"extended: a partition from a GPU", app{limits: limit("nvidia.com/mig-3g.40gb", 1)}, []app{{name: "a", limits: limit(gpu, 1)}}},
		{"extended: four GPUs from four pods", app{limits: limit(gpu, 4)}, four(app{limits: limit(gpu, 1)})},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := r.newScene(t)
			var apps []app
			if len(test.victims) < nodeGPUs {
				apps = append(apps, bystander(nodeGPUs-1))
			}
			var victims []string
			for _, a := range test.victims {
				a.priority = low
				apps, victims = append(apps, a), append(victims, a.name)
			}
			s.deploy(apps...)
			if strings.Contains(test.name, "a partition from") {
				s.awaitNoPartition()
			}
			test.urgent.name, test.urgent.priority = "urgent", urgent
			s.create(test.urgent)
			if took := s.wantRoom("urgent", victims...); cluster.Timed() && took > boundWithin {
				t.Errorf("it was bound %s after the last victim's end, want at most %s", took, boundWithin)
			}
			for _, victim := range victims {
				if message := s.awaitEvent(victim, "Preempted", "1000"); !strings.Contains(message, "urgent") {
					t.Errorf("the Event of %s does not name the pod of its own namespace: %s", victim, message)
				}
			}
		})
	}
}

// awaitNoPartition waits until the node has withdrawn all its partitions.
func (s *scene) awaitNoPartition() {
	s.t.Helper()
	s.await("only whole GPUs are published", func(ctx context.Context) (bool, error) {
		slices, err := s.client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{})
		if err != nil {
			return false, err
		}
		devices := 0
		for _, slice := range slices.Items {
			devices += len(slice.Spec.Devices)
		}
		return devices == nodeGPUs, fmt.Errorf("%d devices are published", devices)
	})
}

func (r *rig) testTwoUrgentPods(t *testing.T) {
	r.configure(t, on)
	for name, second := range map[string]app{
		"alike":     {name: "second", priority: urgent, claim: gpus(1)},
		"different": {name: "second", priority: medium, claim: share("60Gi")},
	} {
		t.Run(name, func(t *testing.T) {
			s := r.newScene(t)
			s.deploy(bystander(1), app{name: "spared", priority: low, claim: gpus(1)},
				app{name: "a", priority: lowest, claim: gpus(1), grace: 2}, app{name: "b", priority: lowest, claim: gpus(1), grace: 2})
			s.create(app{name: "first", priority: urgent, claim: gpus(1)}, second)
			s.awaitPod("first", runs)
			s.awaitPod("second", runs)
			r.awaitRelease(t)
			s.wantDeleted("a", "b")
		})
	}
}

// holdPods keeps the pods with the grace period untilLetGo from ending.
func (s *scene) holdPods() {
	s.t.Helper()
	node := s.cluster.Node(nodeName)
	must(s.t, os.MkdirAll(node.BackingPath(holdDir), 0o755))
	must(s.t, os.WriteFile(node.BackingPath(holdFile), nil, 0o644))
}

// reserve begins a preemption that cannot finish before the test lets the pod "slow" go.
func (s *scene) reserve() {
	s.t.Helper()
	s.holdPods()
	s.twoChoices(untilLetGo)
	s.create(app{name: "urgent", priority: urgent, claim: gpus(1)})
	s.awaitPod("quick", hasEnded)
	s.awaitPod("slow", isEvicted)
	if left := s.leftovers(s.t); !strings.Contains(left, holdKey) || strings.Contains(left, taintKey) {
		s.t.Fatalf("while a victim terminates, the node has %q; want a hold and no taint", left)
	}
}

func (r *rig) testTheUrgentPodIsDeleted(t *testing.T) {
	r.configure(t, on)
	s := r.newScene(t)
	s.reserve()
	must(t, r.client.CoreV1().Pods(s.namespace).Delete(t.Context(), "urgent", metav1.DeleteOptions{}))
	r.forgetFailures(t)
	s.awaitGeneration("quick", 1, runs)
	s.wantDeleted("quick", "slow", "urgent")
}
