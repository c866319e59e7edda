package simulate_test

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// The expectations are from Create and checkAndDecrement in pkg/registry/core/pod/storage/eviction.go.
func TestBudgetsCountAsTheEvictionAPI(t *testing.T) {
	const (
		unlimited = 5
		ready     = "{status: {phase: Running, conditions: [{type: Ready, status: 'True'}]}}"
		unready   = "{status: {phase: Running, conditions: [{type: Ready, status: 'False'}]}}"
		closed    = "[{spec: {selector: {}}}]"
	)
	for _, test := range []struct {
		name, budgets, pod string
		waiting, want      int
	}{
		{name: "two allowed", budgets: "[{spec: {selector: {}}, status: {disruptionsAllowed: 2}}]", pod: ready, want: 2},
		{name: "no selector", budgets: "[{}]", pod: ready, want: unlimited},
		{name: "an invalid selector", budgets: "[{spec: {selector: {matchExpressions: [{key: a, operator: Near}]}}}]", pod: ready, want: unlimited},
		{name: "another namespace", budgets: "[{metadata: {namespace: other}, spec: {selector: {}}}]", pod: ready, want: unlimited},
		{name: "stale", budgets: "[{metadata: {generation: 2}, spec: {selector: {}}, status: {observedGeneration: 1, disruptionsAllowed: 2}}]", pod: ready},
		{name: "negative", budgets: "[{spec: {selector: {}}, status: {disruptionsAllowed: -1}}]", pod: ready},
		{name: "many evictions wait", budgets: "[{spec: {selector: {}}, status: {disruptionsAllowed: 9}}]", pod: ready, waiting: 2000, want: 1},
		{name: "two budgets", budgets: "[{spec: {selector: {}}, status: {disruptionsAllowed: 2}}, {spec: {selector: {}}, status: {disruptionsAllowed: 2}}]", pod: ready},
		{name: "a pod that has not started", budgets: closed, pod: "{status: {phase: Pending}}", want: unlimited},
		{name: "a finished pod", budgets: closed, pod: "{status: {phase: Failed}}", want: unlimited},
		{name: "a terminating pod", budgets: closed, pod: "{metadata: {deletionTimestamp: '2026-01-01T00:00:00Z'}}", want: unlimited},
		{name: "unready, of a healthy application", budgets: "[{spec: {selector: {}}, status: {currentHealthy: 2, desiredHealthy: 2}}]", pod: unready, want: unlimited},
		{name: "unready, of a disrupted one", budgets: "[{spec: {selector: {}}, status: {currentHealthy: 1, desiredHealthy: 2}}]", pod: unready},
		{name: "unready, and none desired", budgets: closed, pod: unready},
		{name: "unready, and always allowed", budgets: "[{spec: {selector: {}, unhealthyPodEvictionPolicy: AlwaysAllow}}]", pod: unready, want: unlimited},
		{name: "from a file, without conditions", budgets: "[{spec: {selector: {}, unhealthyPodEvictionPolicy: AlwaysAllow}}]", pod: "{}"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var all []*policyv1.PodDisruptionBudget
			var pod corev1.Pod
			set(t, &all, test.budgets)
			set(t, &pod, test.pod)
			all[0].Status.DisruptedPods = map[string]metav1.Time{}
			for i := range test.waiting {
				all[0].Status.DisruptedPods[fmt.Sprint(i)] = now
			}
			budgets, got := simulate.NewBudgets(all), 0
			for got < unlimited && budgets.Take(&pod).Kind == "" {
				got++
			}
			if got != test.want {
				t.Errorf("%d such pods may be evicted, want %d", got, test.want)
			}
		})
	}
}
