package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/version"
	fakediscovery "k8s.io/client-go/discovery/fake"

	"apportion.dev/apportion/pkg/plan/plantest"
)

func TestManyFinishedPodsAreNamedAsTheCause(t *testing.T) {
	cluster := plantest.New(t)
	cluster.AddNode(plantest.Node{Name: "a", Product: plantest.L4, GPUs: 1})
	cluster.AddPod(plantest.Pod{Namespace: "team-a", Name: "new", Wants: plantest.Share("1Gi")})
	in := cluster.Input()
	waiting := in.Pods[0]
	waiting.Status = corev1.PodStatus{Phase: corev1.PodPending}
	waiting.CreationTimestamp = metav1.NewTime(time.Now().Add(-time.Minute))

	objects := append(asObjects(in.ClaimTemplates), waiting, in.Nodes[0])
	objects = append(append(objects, asObjects(in.Slices)...), asObjects(in.Classes)...)
	for i := range 60 {
		finished := waiting.DeepCopy()
		finished.Name = fmt.Sprint("done-", i)
		finished.Status.Phase = corev1.PodSucceeded
		objects = append(objects, finished)
	}
	c := fakeCluster(t, objects...)
	c.typed.Discovery().(*fakediscovery.FakeDiscovery).FakedServerVersion = &version.Info{GitVersion: "v1.36.5"}

	const want = "60 in namespace team-a"
	if got := strings.Join(checkFinishedPods(t.Context(), c), ""); !strings.Contains(got, want) || !strings.Contains(got, "ttlSecondsAfterFinished") {
		t.Errorf("doctor warns: %s", got)
	}
	stdout, _, err := planCommand(t, c, "explain", "new", "-n", "team-a", "--instance-types", "g6.xlarge")
	if !strings.Contains(strings.Join(strings.Fields(stdout), " "), want) {
		t.Errorf("explain says (%v):\n%s", err, stdout)
	}
	wantExplanation(t, asMember(c), "new", "waits for its ResourceClaim.*"+want, "waits for a node")
}
