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

func TestExplainNamesManyFinishedPodsAsTheCause(t *testing.T) {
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
	stdout, _, err := planCommand(t, c, "explain", "new", "-n", "team-a", "--instance-types", "g6.xlarge")
	if !strings.Contains(strings.Join(strings.Fields(stdout), " "), want) {
		t.Errorf("explain says (%v):\n%s", err, stdout)
	}
	wantExplanation(t, asMember(c), "new", "waits for its ResourceClaim.*"+want, "waits for a node")
}

func TestDoctorWarnsOfManyFinishedPodsAndStillSucceeds(t *testing.T) {
	const finished = `{"metadata":{"namespace":"team"},"spec":{"resourceClaims":[{"resourceClaimTemplateName":"gpu"}]},"status":{"phase":"Succeeded"}}`
	for release, warns := range map[string]bool{"v1.36.5": true, "v1.37.2": false, "v1.38.0": false} {
		kubeconfig := kubeconfigFor(t, map[string]string{
			"/version": `{"gitVersion":"` + release + `"}`,
			"/apis/fleet.apportion.dev/v1alpha1/gpunodes": `{"items":[{"metadata":{"name":"n"},"status":{"gpus":2,"stage":"Ready"}}]}`,
			"/api/v1/nodes": "", // Without nodes, the missing plugin is not noticed.
			"/api/v1/pods":  `{"items":[` + strings.Repeat(finished+",", 59) + finished + `]}`,
		})

		code, report := asPlugin(t, "doctor", "--context", "gpus", "--kubeconfig", kubeconfig)
		warned := strings.Contains(report, "60 in namespace team") && strings.Contains(report, "ttlSecondsAfterFinished")
		if code != 0 || warned != warns {
			t.Errorf("%s: doctor ends with %d, and says:\n%s", release, code, report)
		}
	}
}
