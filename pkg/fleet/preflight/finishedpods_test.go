package preflight

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestFinishedPodsCountOnlyIfTheyWouldHaveTemplates(t *testing.T) {
	for name, test := range map[string]struct {
		limit            corev1.ResourceName
		autoscaler, want bool
	}{
		"whole GPUs":                       {gpuResource, false, false},
		"whole GPUs that become templates": {gpuResource, true, true},
		"HAMi's shares":                    {"nvidia.com/gpumem", false, true},
		"no GPUs":                          {corev1.ResourceCPU, true, false},
	} {
		s, o := state{}.snapshot(t)
		s.Version.GitVersion = "v1.36.5"
		if test.autoscaler {
			s.Autoscaler = "kube-system"
		}
		pod := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodSucceeded}}
		pod.Namespace = "sweep"
		pod.Spec.Containers = []corev1.Container{{Resources: corev1.ResourceRequirements{Limits: corev1.ResourceList{test.limit: resource.MustParse("1")}}}}
		for range 120 {
			s.finished.add(pod)
		}

		warned := slices.ContainsFunc(Check(s, o).Findings, func(f Finding) bool {
			return f.Check == FinishedPods && f.Severity == Warning && strings.Contains(f.Message, "120 in namespace sweep")
		})
		if warned != test.want {
			t.Errorf("%s: the warning is given: %t", name, warned)
		}
	}
}
