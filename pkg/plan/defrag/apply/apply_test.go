package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/plantest"
)

// share is a pod on a GPU such as "a1". Pods named p and q are bare.
func share(gpu, name string, gi int) plantest.Pod {
	pod := plantest.Pod{Name: name, Node: gpu[:1], OnGPUs: []int{int(gpu[1] - '0')}, Wants: plantest.Share(fmt.Sprint(gi, "Gi"))}
	if name == "p" || name == "q" {
		pod.Owner = plantest.NoOwner
	}
	return pod
}

// trap has a pod that frees a0 if it goes to a1. Left alone, it goes to b0, which is free.
func trap(t *testing.T, more ...plantest.Pod) *world {
	return newWorld(t, []int{2, 1}, append([]plantest.Pod{share("a0", "x", 10), share("a1", "p", 40)}, more...)...)
}

func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}

func (w *world) wantEvictions(names ...string) {
	w.t.Helper()
	if !slices.Equal(w.evictions, names) {
		w.t.Errorf("evicted %q, want %q", w.evictions, names)
	}
}

func printed(t *testing.T, r *Result) string {
	var text strings.Builder
	if err := (Printer{Out: &text}).Result(r); err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(text.String())
}

func TestApplyKeepsItsPromise(t *testing.T) {
	inBubble(t, "beside a free GPU", func(t *testing.T) {
		w := trap(t)
		w.startTime = 5 * time.Minute // longer than a request lasts
		result, progress, err := w.apply(t.Context(), nil)
		if err != nil || w.where("x-next") != "a1" {
			t.Fatalf("the replacement is on %s, want a1; error %v", w.where("x-next"), err)
		}
		w.wantOpen()
		if source, free := w.closedLongest["a0"], w.closedLongest["b0"]; source < w.startTime || free > 3*time.Second {
			t.Errorf("a0 was closed for %s and b0 for %s; want a0 until the replacement is ready, and b0 until it has a node", source, free)
		}
		want := `Step 1 of 1: free a/gpu-00000000
  evicted default/x, with 2 GPUs closed to new pods for now
  x-next goes to node a
  x-next does not start: ImagePullBackOff
  x-next is ready on gpu-00000001 after 5m1s
Done: free a/gpu-00000000
Evicted 1 pod. Free GPUs: 1 -> 2.`
		if diff := cmp.Diff(want, progress+printed(t, result)); diff != "" {
			t.Error(diff)
		}
		events, err := w.client.CoreV1().Events("default").List(t.Context(), metav1.ListOptions{})
		if err != nil || len(events.Items) != 1 || events.Items[0].InvolvedObject.Name != "x" || events.Items[0].Message != "Evicted by apportion defrag to free a/gpu-00000000" {
			t.Errorf("the Events are %v, %v", events, err)
		}
	})
	inBubble(t, "for a StatefulSet, whose pod keeps its name", func(t *testing.T) {
		pod := share("a0", "x", 10)
		pod.Owner = "StatefulSet"
		w := newWorld(t, []int{2, 1}, pod, share("a1", "p", 40))
		result, _, err := w.apply(t.Context(), nil)
		if err != nil || w.where("x") != "a1" || !result.Moves[0].Ready || len(w.readyAt) > 0 {
			t.Errorf("the replacement is on %s, want it ready on a1; error %v", w.where("x"), err)
		}
	})
	inBubble(t, "over several steps, one pod at a time", func(t *testing.T) {
		w := newWorld(t, []int{1, 1, 1, 1}, share("a0", "p", 10), share("b0", "x", 10), share("c0", "y", 20), share("c0", "z", 10))
		w.afterEviction = func(name string) {
			if len(w.readyAt) > 0 {
				t.Errorf("%s was evicted while %v was starting", name, w.readyAt)
			}
		}
		result, _, err := w.apply(t.Context(), nil)
		if err != nil || result.After.FreeGPUs != 3 || len(result.Gained) != 2 {
			t.Errorf("got %+v, %v; want 3 free GPUs", result, err)
		}
		w.wantEvictions("x", "y", "z")
		w.wantOpen()
	})
	inBubble(t, "with a pod that moves twice", func(t *testing.T) {
		// y and z must change places, through the free GPU, before x fits: 40+20 and 35+30 become 40+30 and 35+20+20.
		w := newWorld(t, []int{4}, share("a0", "x", 20), share("a1", "p", 40), share("a1", "y", 20), share("a2", "q", 35), share("a2", "z", 30))
		result, _, err := w.apply(t.Context(), nil)
		if err != nil || result.After.FreeGPUs != 2 || len(w.evictions) != 4 {
			t.Errorf("got %+v, %v after evicting %q; want 2 free GPUs after 4 evictions", result, err, w.evictions)
		}
	})
	inBubble(t, "within one GPU", func(t *testing.T) {
		small := func(name, owner string, slice int) plantest.Pod {
			return plantest.Pod{Name: name, Node: "a", Wants: plantest.Partition("1g.10gb"), OnGPUs: []int{0}, AtSlice: &slice, Owner: owner}
		}
		w := newWorld(t, []int{2}, small("p", plantest.NoOwner, 6), small("x", "", 0))
		result, _, err := w.apply(t.Context(), nil)
		if want := (defrag.Totals{FreeGPUs: 1, LargePartitions: 1}); err != nil || *result.After != want {
			t.Errorf("got %+v, %v; want %+v", result.After, err, want)
		}
	})
	inBubble(t, "for a pending pod", func(t *testing.T) {
		w := newWorld(t, []int{2}, share("a0", "x", 10), share("a1", "p", 40), plantest.Pod{Name: "waits", Wants: plantest.GPUs(1)})
		plan, err := defrag.MakeFor(t.Context(), w.cluster.Input(), w.cluster.Pod("waits"), defrag.Options{})
		if err != nil {
			t.Fatal(err)
		}
		result, _, err := w.apply(t.Context(), plan)
		if w.act(); err != nil || w.where("waits") != "a0" || !strings.HasPrefix(printed(t, result), "Done: make room for pod default/waits on a") {
			t.Errorf("the pod is on %s, want a0; got %q, %v", w.where("waits"), printed(t, result), err)
		}
	})
	inBubble(t, "and says who has taken a GPU since", func(t *testing.T) {
		w := newWorld(t, []int{3}, share("a0", "x", 10), share("a1", "y", 20), share("a2", "p", 10), plantest.Pod{Name: "waits", Wants: plantest.GPUs(1)})
		result, _, err := w.apply(t.Context(), nil)
		want := `Done: free a/gpu-00000000; since taken by default/waits
Done: free a/gpu-00000001
Evicted 2 pods. Free GPUs: 0 -> 1.`
		if diff := cmp.Diff(want, printed(t, result)); diff != "" || err != nil {
			t.Errorf("%s%v", diff, err)
		}
	})
}

func TestApplyStopsAndOpensAllGPUs(t *testing.T) {
	inBubble(t, "if a replacement does not start", func(t *testing.T) {
		w := trap(t, share("a0", "y", 5))
		w.startTime = time.Hour
		result, _, err := w.apply(t.Context(), nil)
		wantError(t, err, "pod x-next, which replaces default/x, is not ready (ImagePullBackOff), 10m0s after the eviction")
		if len(result.Gained) > 0 || len(result.Missed) != 1 || result.After.FreeGPUs != 1 {
			t.Errorf("the result is %+v", result)
		}
		w.wantEvictions("x")
		w.wantOpen()
	})
	inBubble(t, "if another pod takes the replacement's place", func(t *testing.T) {
		w := trap(t)
		w.afterEviction = func(string) { w.add(plantest.Pod{Name: "other", Wants: plantest.Share("35Gi")}) }
		result, _, err := w.apply(t.Context(), nil)
		wantError(t, err, "has not been scheduled (another pod may have taken its place), 1m1s after")
		if reason := result.Missed[0].Reason; !strings.HasSuffix(reason, "no pod is left there") {
			t.Errorf("the reason is %q, although a0 is empty", reason)
		}
		w.wantOpen()
		if w.act(); w.where("x-next") == "nowhere" {
			t.Error("the replacement did not come back")
		}
	})
	inBubble(t, "on Ctrl-C", func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		w := trap(t, share("a0", "y", 5))
		w.afterEviction = func(string) { cancel(errors.New("interrupt")) }
		result, _, err := w.apply(ctx, nil)
		if wantError(t, err, "stopped: interrupt"); result.After == nil || len(result.Moves) != 1 {
			t.Errorf("the result is %+v", result)
		}
		w.wantEvictions("x")
		w.wantOpen()
	})
}

func TestGPUsOpenByThemselvesIfARunCannotCleanUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := trap(t)
		w.client.PrependReactor("patch", "nodes", func(clienttesting.Action) (bool, runtime.Object, error) {
			w.mutex.Lock()
			defer w.mutex.Unlock()
			return len(w.evictions) > 0, nil, errors.New("no connection")
		})
		_, _, err := w.apply(t.Context(), nil)
		wantError(t, err, "are uncordoned automatically within 2m0s")
		time.Sleep(closeFor)
		if w.act(); len(w.closed["a"])+len(w.closed["b"]) > 0 {
			t.Errorf("still closed: %v", w.closed)
		}
	})
}

func TestApplyEvictsNobody(t *testing.T) {
	inBubble(t, "without permissions", func(t *testing.T) {
		w := trap(t)
		w.denied = []string{"patch nodes", "create pods"}
		_, _, err := w.apply(t.Context(), nil)
		wantError(t, err, "you may not patch nodes, create pods/eviction in namespace default")
		w.wantEvictions()
	})
	inBubble(t, "with a plugin that does not taint", func(t *testing.T) {
		w := trap(t)
		w.oldPlugin = true
		_, _, err := w.apply(t.Context(), nil)
		wantError(t, err, "is as new as this command")
		w.wantEvictions()
		w.wantOpen()
	})
	inBubble(t, "beside another run", func(t *testing.T) {
		w := trap(t)
		value, err := cordon.Request{GPUs: []string{"gpu-00000000"}, Holder: "the other", Until: time.Now().Add(time.Minute)}.Encode()
		node := w.nodes()[0]
		node.Annotations = map[string]string{cordon.Annotation: value}
		if err := errors.Join(err, w.client.Tracker().Update(nodesResource, &node, "")); err != nil {
			t.Fatal(err)
		}
		_, _, err = w.apply(t.Context(), nil)
		wantError(t, err, "another run (the other) has closed GPUs of node b")
		if w.wantEvictions(); w.nodes()[0].Annotations[cordon.Annotation] != value {
			t.Error("the other run's request was changed")
		}
	})
	inBubble(t, "of a step of which one eviction would be refused", func(t *testing.T) {
		w := trap(t, share("a0", "y", 5))
		w.refuse = func(e *policyv1.Eviction) *apierrors.StatusError {
			if e.Name == "y" {
				return apierrors.NewTooManyRequests("a webhook says no", 0)
			}
			return nil
		}
		result, _, err := w.apply(t.Context(), nil)
		if err != nil || len(result.Missed) != 1 || !strings.Contains(result.Missed[0].Reason, "a webhook says no") {
			t.Errorf("got %+v, %v", result, err)
		}
		w.wantEvictions()
	})
}

func TestAStepThatNoLongerHoldsIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, []int{3}, share("a0", "x", 10), share("a1", "y", 20), share("a2", "p", 10))
		plan, err := defrag.Make(t.Context(), w.cluster.Input(), defrag.Options{})
		if err != nil {
			t.Fatal(err)
		}
		w.add(share("a0", "q", 5))
		w.store()
		result, _, err := w.apply(t.Context(), plan)
		want := `Done: free a/gpu-00000001
Not done: free a/gpu-00000000: GPU a/gpu-00000000 is also held by pod default/q
Evicted 1 pod. Free GPUs: 0 -> 1.`
		if diff := cmp.Diff(want, printed(t, result)); diff != "" || err != nil {
			t.Errorf("%s%v", diff, err)
		}
		w.wantEvictions("y")
	})
}
