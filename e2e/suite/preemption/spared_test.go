package preemption

import (
	"context"
	"fmt"
	"testing"

	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// protect creates a disruption budget that lets one pod go for each above minAvailable, and waits until it counts.
func (s *scene) protect(name string, minAvailable, pods int32) {
	s.t.Helper()
	budgets := s.client.PolicyV1().PodDisruptionBudgets(s.namespace)
	_, err := budgets.Create(s.t.Context(), &policyv1.PodDisruptionBudget{
		Name: name,
		Spec: policyv1.PodDisruptionBudgetSpec{
			MinAvailable: new(intstr.FromInt32(minAvailable)), Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"budget": name}},
		},
	}, metav1.CreateOptions{})
	must(s.t, err)
	s.await("budget "+name+" counts its pods", func(ctx context.Context) (bool, error) {
		budget, err := budgets.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return false, err
		}
		return budget.Status.CurrentHealthy == pods, fmt.Errorf("its status is %+v", budget.Status)
	})
}

func (r *rig) testNeverEvicted(t *testing.T) {
	r.configure(t, on)
	s := r.newScene(t)
	s.deploy(
		app{name: "important", priority: urgent, claim: r.onGPU(0, gpus(1)), limits: r.mostCPU(t)},
		app{name: "protected", priority: low, claim: r.onGPU(1, gpus(1)), budget: "none-may-go"},
		app{name: "pair-a", priority: low, claim: r.onGPU(2, share("30Gi")), budget: "one-may-go"},
		app{name: "pair-b", priority: low, claim: r.onGPU(2, share("30Gi")), budget: "one-may-go"},
		app{name: "unprotected", priority: lowest, claim: r.onGPU(3, gpus(1))})
	s.protect("none-may-go", 1, 1)
	s.protect("one-may-go", 1, 2)

	refused := []app{
		{name: "equal-priority", priority: urgent, claim: r.onGPU(0, gpus(1))},
		{name: "lower-priority", priority: medium, claim: r.onGPU(0, gpus(1))},
		{name: "against-a-budget", priority: urgent, claim: r.onGPU(1, gpus(1))},
		{name: "against-half-a-budget", priority: urgent, claim: r.onGPU(2, gpus(1))},
		{name: "too-much-cpu", priority: urgent, claim: gpus(1), limits: r.mostCPU(t)},
		{name: "too-many-gpus", priority: urgent, claim: gpus(nodeGPUs + 1)},
		{name: "profile-of-an-a100", priority: urgent, claim: partition("1g.5gb")},
	}
	s.create(app{name: "never-preempts", priority: patient, claim: gpus(1)})
	s.awaitPod("never-preempts", waits)
	s.create(refused...)
	for _, a := range refused {
		t.Logf("%s: %s", a.name, s.awaitEvent(a.name, "NotPreempting", ""))
	}
	s.wantDeleted()
	r.wantNoLeftovers(t)

	t.Log("Without its budget the pod goes, and the room is not for the older pod that never preempts.")
	must(t, r.client.PolicyV1().PodDisruptionBudgets(s.namespace).Delete(t.Context(), "none-may-go", metav1.DeleteOptions{}))
	s.wantRoom("against-a-budget", "protected")
}
