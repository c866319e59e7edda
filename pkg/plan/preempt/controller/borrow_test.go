package controller

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// The memory of whole GPUs, and of an H100's partition 3g.40gb, in MiB.
const (
	l4Memory        = 23034
	h100Memory      = 81559
	partitionMemory = 40448
)

// teamQuotas are those of the namespace "team", whose pods borrow if their priority is negative. All
// amounts are in MiB, and gpu is the memory of a whole GPU.
type teamQuotas struct{ gpu, guarantee, loan int64 }

func borrows(pod *corev1.Pod) bool { return *pod.Spec.Priority < 0 }

func (q teamQuotas) addTo(in *simulate.Input) {
	for _, class := range in.Classes {
		if class.Name == plantest.Driver {
			metav1.SetMetaDataAnnotation(&class.ObjectMeta, "apportion.dev/requests", fmt.Sprintf(`{"largestGPU": "%dMi"}`, q.gpu))
		}
	}
	for _, pod := range in.Pods {
		if pod.Namespace == "team" && borrows(pod) {
			pod.Spec.PriorityClassName = "borrowed"
			pod.Spec.PreemptionPolicy = new(corev1.PreemptNever)
		}
	}

	add := func(name string, operator corev1.ScopeSelectorOperator, mebibytes int64) {
		const key = "limits.apportion.dev/gpu-memory"
		quota := &corev1.ResourceQuota{Namespace: "team", Name: name}
		quota.Spec.Hard = corev1.ResourceList{key: *resource.NewQuantity(mebibytes<<20, resource.BinarySI)}
		quota.Spec.ScopeSelector = &corev1.ScopeSelector{MatchExpressions: []corev1.ScopedResourceSelectorRequirement{
			{ScopeName: corev1.ResourceQuotaScopePriorityClass, Operator: operator, Values: []string{"borrowed"}},
		}}
		quota.Status.Used = corev1.ResourceList{key: {}}
		in.Quotas = append(in.Quotas, quota)
	}
	add("guarantee", corev1.ScopeSelectorOpNotIn, q.guarantee)
	add("loan", corev1.ScopeSelectorOpIn, q.loan)
}

// refuses is a model of the webhook. It adds up what the test gave to the pods, and reads no claim or quota.
func (q teamQuotas) refuses(w *world, pod *corev1.Pod) bool {
	if pod.Namespace != "team" {
		return false
	}

	left := q.guarantee
	if borrows(pod) {
		left = q.loan
	}
	for _, other := range w.present().Pods {
		if other.Namespace == "team" && other.Spec.NodeName != "" && borrows(other) == borrows(pod) {
			left -= q.memoryOf(w.specs[other.Name])
		}
	}
	return q.memoryOf(w.specs[pod.Name]) > left
}

func (q teamQuotas) memoryOf(pod plantest.Pod) int64 {
	request := gpurequest.WithoutSpread(pod.Wants[0]).Exactly
	switch {
	case request.Capacity != nil:
		return new(request.Capacity.Requests["memory"]).Value() >> 20
	case request.DeviceClassName != plantest.Driver:
		return partitionMemory
	}
	return request.Count * q.gpu
}

func TestABorrowerIsEvictedOnlyForAPodWithinItsGuarantee(t *testing.T) {
	for name, test := range map[string]struct {
		// borrowerIn is a namespace, and the quotas are in GPUs.
		borrowerIn      string
		guarantee, loan int64
		evicted, urgent string
	}{
		"another team borrows":      {"research", 2, 0, "borrower", "urgent@a"},
		"its own loan is full":      {"team", 2, 1, "borrower", "urgent@a"},
		"its own loan is exceeded":  {"team", 2, 0, "borrower", "urgent@a"},
		"it is above its guarantee": {"research", 1, 4, "", "urgent"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			quotas := teamQuotas{h100Memory, test.guarantee * h100Memory, test.loan * h100Memory}
			w.change = quotas.addTo
			w.refuses = func(pod *corev1.Pod) bool { return quotas.refuses(w, pod) }
			w.add(plantest.Pod{Namespace: "team", Name: "owner", Node: "a", Wants: plantest.GPUs(1)})
			w.add(plantest.Pod{Namespace: test.borrowerIn, Name: "borrower", Node: "a", Wants: plantest.GPUs(1), Priority: -10})
			w.add(plantest.Pod{Namespace: "team", Name: "older-borrower", Wants: plantest.GPUs(1), Priority: -10, Age: 2 * time.Hour})
			w.add(plantest.Pod{Namespace: "team", Name: "urgent", Wants: plantest.GPUs(1)})

			w.run(time.Minute)
			w.expect(test.evicted, test.urgent, "owner@a", "older-borrower")
		})
	}
}
