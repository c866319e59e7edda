package preempt

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/noderules"
)

func TestPodsThatARuleTellsApartAreOfTwoKinds(t *testing.T) {
	for rule := range noderules.Cases {
		if c := noderules.New(rule); c.Plain != nil && kindOf(c.Pod) == kindOf(c.Plain) {
			t.Errorf("kindOf leaves out what the rule %s reads", rule)
		}
	}
}

func TestAnInitContainerThatAsksForMoreMakesAnotherKind(t *testing.T) {
	withInit := func(gpus string) *corev1.Pod {
		container := corev1.Container{Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{"nvidia.com/gpu": resource.MustParse(gpus)}}}
		return &corev1.Pod{Spec: corev1.PodSpec{InitContainers: []corev1.Container{container}, Containers: []corev1.Container{{}}}}
	}
	if kindOf(withInit("1")) == kindOf(withInit("8")) {
		t.Error("kindOf leaves out the init containers")
	}
}

func TestPriorityClassesOfOneValueMakeTwoKinds(t *testing.T) {
	of := func(class string) kind { return kindOf(&corev1.Pod{Spec: corev1.PodSpec{PriorityClassName: class}}) }
	if of("serving") == of("training") {
		t.Error("kindOf leaves out the priority class, which decides about the quota")
	}
}
