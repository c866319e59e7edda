package eviction

import (
	"fmt"
	"maps"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/util/podstatus"
)

// maxDisruptedPods is how many evictions may wait for a budget's controller before the API server
// refuses more.
const maxDisruptedPods = 2000

// Budgets counts evictions against PodDisruptionBudgets as the Eviction API does
// (pkg/registry/core/pod/storage/eviction.go in Kubernetes). It differs in one thing: a pod without
// a Ready condition counts as healthy, and so as protected.
type Budgets struct {
	byNamespace map[string][]budget
	taken       map[*policyv1.PodDisruptionBudget]int
}

type budget struct {
	*policyv1.PodDisruptionBudget
	selector labels.Selector
}

// NewBudgets reads budgets, which it never changes.
func NewBudgets(all []*policyv1.PodDisruptionBudget) *Budgets {
	b := &Budgets{byNamespace: map[string][]budget{}, taken: map[*policyv1.PodDisruptionBudget]int{}}
	for _, one := range all {
		// An empty selector selects all pods. A missing or invalid one selects none.
		if selector, err := metav1.LabelSelectorAsSelector(one.Spec.Selector); err == nil {
			b.byNamespace[one.Namespace] = append(b.byNamespace[one.Namespace], budget{one, selector})
		}
	}
	return b
}

// Clone returns a copy that counts by itself.
func (b *Budgets) Clone() *Budgets {
	return &Budgets{byNamespace: b.byNamespace, taken: maps.Clone(b.taken)}
}

// Check says what would make the Eviction API refuse a pod now.
func (b *Budgets) Check(pod *corev1.Pod) Obstacle {
	_, obstacle := b.Of(pod)
	return obstacle
}

// Take counts the eviction of a pod, unless it would be refused.
func (b *Budgets) Take(pod *corev1.Pod) Obstacle {
	charged, obstacle := b.Of(pod)
	if charged != nil && obstacle.Kind == "" {
		b.taken[charged]++
	}
	return obstacle
}

// Of is Check, and also returns the budget that the eviction counts against; nil if none.
func (b *Budgets) Of(pod *corev1.Pod) (*policyv1.PodDisruptionBudget, Obstacle) {
	if podstatus.Ended(pod) || pod.Status.Phase == corev1.PodPending || pod.DeletionTimestamp != nil {
		return nil, Obstacle{}
	}
	var found *policyv1.PodDisruptionBudget
	for _, one := range b.byNamespace[pod.Namespace] {
		if !one.selector.Matches(labels.Set(pod.Labels)) {
			continue
		}
		if found != nil {
			return nil, Obstacle{Kind: ObstacleSeveralBudgets}
		}
		found = one.PodDisruptionBudget
	}
	switch {
	case found == nil || podstatus.Unready(pod) && sparesUnhealthy(found):
		return nil, Obstacle{}
	case b.Left(found) == 0:
		return found, Obstacle{ObstacleBudget, found.Name}
	}
	return found, Obstacle{}
}

// Left is how many more evictions a budget allows.
func (b *Budgets) Left(of *policyv1.PodDisruptionBudget) int {
	if of.Status.ObservedGeneration < of.Generation {
		return 0
	}
	return max(0, min(int(of.Status.DisruptionsAllowed), maxDisruptedPods+1-len(of.Status.DisruptedPods))-b.taken[of])
}

// sparesUnhealthy says whether the eviction of a pod that is not ready costs a budget nothing.
func sparesUnhealthy(b *policyv1.PodDisruptionBudget) bool {
	return ptr.Deref(b.Spec.UnhealthyPodEvictionPolicy, "") == policyv1.AlwaysAllow ||
		b.Status.DesiredHealthy > 0 && b.Status.CurrentHealthy >= b.Status.DesiredHealthy
}

// Stall says why the eviction of pods can stop for good; empty if it cannot. A claim stays on its node
// until its last pod has left, and no replacement starts before that. The drain therefore never ends
// if a budget can be used up while each claim still has a pod. pods must have every consumer of the claims.
func (b *Budgets) Stall(claims []*resourceapi.ResourceClaim, pods map[types.UID]*corev1.Pod) string {
	waiting := map[*policyv1.PodDisruptionBudget]int{}
	for _, claim := range claims {
		hasLast := map[*policyv1.PodDisruptionBudget]bool{}
		for _, consumer := range claim.Status.ReservedFor {
			budget, _ := b.Of(pods[consumer.UID])
			if budget == nil || !hasLast[budget] {
				hasLast[budget] = true
				continue
			}

			waiting[budget]++
			if waiting[budget] >= b.Left(budget) {
				return fmt.Sprintf("PodDisruptionBudget %s may not let all pods of ResourceClaim %s/%s go, and no replacement can start before they have",
					budget.Name, claim.Namespace, claim.Name)
			}
		}
	}
	return ""
}
