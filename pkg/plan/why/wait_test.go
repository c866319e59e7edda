package why_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/why"
)

func TestWaitingIsNotPromisedToHelpWhereJobsWaitForEachOther(t *testing.T) {
	const mayBeStuck = "Only workloads that have pending pods themselves hold the GPUs."
	for name, test := range map[string]struct {
		kind string
		// second is the workload of the second pending pod. The first one is of the workload "a".
		second string
		want   string
	}{
		"two Jobs with half of their pods":        {kind: "Job", second: "b", want: mayBeStuck},
		"one Job has all of its pods":             {kind: "Job", second: "c", want: wait},
		"two Deployments with half of their pods": {kind: "ReplicaSet", second: "b", want: wait},
	} {
		of := func(workload string) func(*corev1.Pod) {
			return func(pod *corev1.Pod) {
				pod.OwnerReferences[0].Kind = test.kind
				pod.OwnerReferences[0].Name = workload
			}
		}
		part := plantest.New(t)
		for _, workload := range []string{"a", "b"} {
			part.AddNode(plantest.Node{Name: workload, Product: l4, GPUs: 1})
			part.AddPod(plantest.Pod{Namespace: "ml", Name: workload + "-0", Node: workload, Wants: plantest.GPUs(1), Edit: of(workload)})
		}
		part.AddPod(plantest.Pod{Namespace: "ml", Name: "second", Wants: plantest.GPUs(1), Edit: of(test.second)})
		c := newCluster(t)
		c.add(part)
		c.asks(whole(1))
		of("a")(c.urgent)

		help := textsOf(c.explain(why.Options{}).Text().Help)
		if len(help) == 0 || !strings.HasPrefix(help[0], test.want) {
			t.Errorf("%s: the advice is %q, want %q first", name, help, test.want)
		}
	}
}
