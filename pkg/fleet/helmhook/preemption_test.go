package helmhook

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
)

func TestNodesAreReleasedWhenThePreemptingOperatorHasStopped(t *testing.T) {
	for name, hook := range map[string]func(Release, context.Context) error{"turned off": Release.ReleaseNodes, "uninstalled": Release.PostDelete} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testRelease(t, hook) }) })
	}
}

func testRelease(t *testing.T, hook func(Release, context.Context) error) {
	theirs, taint := corev1.Taint{Key: "nvidia.com/gpu", Effect: "NoSchedule"}, corev1.Taint{Key: "apportion.dev/preempting", Value: "1", Effect: "NoSchedule"}
	reserved, damaged := node("reserved"), node("damaged")
	reserved.Spec.Taints, damaged.Spec.Taints = []corev1.Taint{theirs, taint}, []corev1.Taint{taint, theirs}
	reserved.Annotations = map[string]string{"theirs": "stays", "karpenter.sh/do-not-disrupt": "true",
		"apportion.dev/preemption": `{"version":1,"pods":[{"namespace":"a","name":"b","uid":"1"}],"value":"1","deadline":"2100-01-01T00:00:00Z","pinned":true}`}
	damaged.Annotations = map[string]string{"theirs": "stays", "apportion.dev/preemption": "{"}
	old := &corev1.Pod{Namespace: "system", Name: "old", Labels: ours("operator")}
	old.Labels["apportion.dev/preemption"] = "enabled"
	successor := &corev1.Pod{Namespace: "system", Name: "new", Labels: ours("operator")}
	r := newRelease(t, interceptor.Funcs{}, reserved, damaged, old, successor)

	started, done := time.Now(), make(chan error)
	go func() { done <- hook(r, t.Context()) }()
	synctest.Wait()
	if !exists(t, r, reserved) || len(reserved.Spec.Taints) != 2 {
		t.Errorf("while the operator runs, the taints became %v", reserved.Spec.Taints)
	}
	must(t, r.API.Delete(t.Context(), old))
	must(t, <-done)
	if took := time.Since(started); took > 2*time.Second {
		t.Errorf("it waited %s, as if for the operator that does not preempt", took)
	}
	for _, n := range []*corev1.Node{node("reserved"), node("damaged")} {
		exists(t, r, n)
		if diff := cmp.Diff([]corev1.Taint{theirs}, n.Spec.Taints) + cmp.Diff(map[string]string{"theirs": "stays"}, n.Annotations); diff != "" {
			t.Errorf("node %s (-want +got):\n%s", n.Name, diff)
		}
	}
}
