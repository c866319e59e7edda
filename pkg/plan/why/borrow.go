package why

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/protocol/memoryquota"
)

// Borrow is a priority class with which a pod's quotas would admit it.
type Borrow struct {
	PriorityClass string `json:"priorityClass"`
	// Assumed says that the class is not known to be lower than the pod's own.
	Assumed bool `json:"assumed,omitempty"`
}

func (b *Borrow) borrowAdvice() []Sentence {
	if b == nil {
		return nil
	}

	opening := "It could borrow"
	if b.Assumed {
		opening = fmt.Sprintf("If the priority class %s is lower than its own, it could borrow", b.PriorityClass)
	}
	text := fmt.Sprintf("%s: create it with `priorityClassName: %s`, for which the quotas have room. A pod that borrows can be preempted.", opening, b.PriorityClass)
	return []Sentence{{Kind: HelpChange, Text: text}}
}

// borrowing returns the first lower class with which a refused pod is admitted, or nil.
func borrowing(in *simulate.Input, known []*schedulingv1.PriorityClass, pod *corev1.Pod, admits func(*simulate.Input, *corev1.Pod) (bool, error)) (*Borrow, error) {
	for _, candidate := range lowerClasses(in, known, pod) {
		borrower := pod.DeepCopy()
		borrower.Spec.PriorityClassName = candidate.PriorityClass
		changed := *in
		changed.Pods = append(slices.DeleteFunc(slices.Clone(in.Pods), func(other *corev1.Pod) bool { return other.UID == pod.UID }), borrower)

		admitted, err := admits(&changed, borrower)
		if err != nil {
			return nil, err
		}
		if admitted {
			return &candidate, nil
		}
	}
	return nil, nil
}

// lowerClasses returns the classes below a pod's own that a quota on GPU memory covers, the highest first.
// Of classes under the same quotas it has only one, because those quotas would answer alike.
func lowerClasses(in *simulate.Input, known []*schedulingv1.PriorityClass, pod *corev1.Pod) (lower []Borrow) {
	quotas := slices.DeleteFunc(slices.Clone(in.Quotas), func(q *corev1.ResourceQuota) bool { return q.Namespace != pod.Namespace || !memoryquota.Limits(q) })
	priorities := prioritiesOf(known, in.Pods, pod.Namespace)

	var candidates []Borrow
	for _, name := range slices.Sorted(maps.Keys(priorities)) {
		if priorities[name] < corehelpers.PodPriority(pod) {
			candidates = append(candidates, Borrow{PriorityClass: name})
		}
	}
	slices.SortStableFunc(candidates, func(a, b Borrow) int { return cmp.Compare(priorities[b.PriorityClass], priorities[a.PriorityClass]) })

	// Without the PriorityClasses, a class that the pod's own quota excludes is likely to be the one for borrowing.
	for _, quota := range quotas {
		scope := gpurequest.PriorityScope(quota.Spec)
		if len(known) > 0 || scope == nil || scope.Operator != corev1.ScopeSelectorOpNotIn || !gpurequest.InScope(quota.Spec, pod) {
			continue
		}
		for _, name := range scope.Values {
			if _, isKnown := priorities[name]; !isKnown {
				candidates = append(candidates, Borrow{PriorityClass: name, Assumed: true})
			}
		}
	}

	tried := [][]*corev1.ResourceQuota{covering(quotas, pod.Spec.PriorityClassName)}
	for _, candidate := range candidates {
		under := covering(quotas, candidate.PriorityClass)
		if len(under) > 0 && !slices.ContainsFunc(tried, func(other []*corev1.ResourceQuota) bool { return slices.Equal(other, under) }) {
			tried = append(tried, under)
			lower = append(lower, candidate)
		}
	}
	return lower
}

func covering(quotas []*corev1.ResourceQuota, priorityClass string) []*corev1.ResourceQuota {
	pod := &corev1.Pod{Spec: corev1.PodSpec{PriorityClassName: priorityClass}}
	return slices.DeleteFunc(slices.Clone(quotas), func(quota *corev1.ResourceQuota) bool { return !gpurequest.InScope(quota.Spec, pod) })
}

// prioritiesOf has the value of each class. Every cluster has some classes, so none means that they could
// not be listed. The namespace's pods then show the values of theirs.
func prioritiesOf(known []*schedulingv1.PriorityClass, pods []*corev1.Pod, namespace string) map[string]int32 {
	priorities := map[string]int32{}
	for _, class := range known {
		// The chart's own class is for the pods of "apportion check".
		if class.Labels["app.kubernetes.io/component"] != "check" {
			priorities[class.Name] = class.Value
		}
	}
	if len(known) > 0 {
		return priorities
	}

	for _, pod := range pods {
		if pod.Namespace == namespace && pod.Spec.PriorityClassName != "" && pod.Spec.Priority != nil {
			priorities[pod.Spec.PriorityClassName] = *pod.Spec.Priority
		}
	}
	return priorities
}
