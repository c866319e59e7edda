package preflight

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// withPods returns a cluster of the test data with more pods, as they are read.
func withPods(t *testing.T, name string, pods ...corev1.Pod) (Snapshot, Options) {
	t.Helper()
	s, o := named(t, name)
	for _, pod := range pods {
		if prunePod(&pod) {
			s.Pods = append(s.Pods, pod)
		}
	}
	return s, o
}

func aboutPreemption(r Report) []Finding {
	return slices.DeleteFunc(r.Findings, func(f Finding) bool { return f.Check != Preemption })
}

func TestPreemptionIsRecommendedUntilItIsOn(t *testing.T) {
	for _, test := range []struct {
		namespace, label string
		want             []string
	}{
		{"apportion-system", "", []string{"Warning preemption: Pod default/serve"}},
		{"apportion-system", "dry-run", []string{"Warning preemption: Pod default/serve"}},
		{"tenant", "enabled", []string{"Warning preemption: Pod default/serve"}},
		{"apportion-system", "enabled", nil},
	} {
		s, o := withPods(t, "priorities", corev1.Pod{
			Namespace: test.namespace, Name: "operator", Labels: map[string]string{"apportion.dev/preemption": test.label},
		})
		s.Deschedulers = []string{"kube-system"}
		r := Check(s, o)
		findings := aboutPreemption(r)
		wantFindings(t, findings, test.want...)
		if len(findings) > 0 && !strings.Contains(findings[0].Remedy, "preemption.enabled=true") || r.Values["preemption"] != nil {
			t.Errorf("%+v: the findings are %v, and the values %v; want it recommended, but not turned on", test, findings, r.Values)
		}
	}
}

func TestPreemptionIsRecommendedAfterTheMigrationToo(t *testing.T) {
	pod := func(name, node string, priority int32) corev1.Pod {
		return corev1.Pod{
			Namespace: "default", Name: name,
			Spec: corev1.PodSpec{NodeName: node, Priority: &priority, ResourceClaims: []corev1.PodResourceClaim{{Name: "device"}}},
		}
	}
	s, o := withPods(t, "clean and installed", pod("batch", "a", 0), pod("waits", "", 100), pod("runs", "a", 100), pod("without-gpus", "b", 100))
	s.Nodes[0].Status.Allocatable = nil
	wantFindings(t, aboutPreemption(Check(s, o)), "Warning preemption: Pod default/runs, Pod default/waits")
}

// In Kubernetes 1.38, dynamicresources/preemption.go leaves out extended resources and shares.
func TestTheSchedulersOwnPreemptionDoesNotServeTheDevicePluginsPods(t *testing.T) {
	s, o := named(t, "priorities")
	s.Autoscaler = "kube-system"
	s.Gates = map[string]bool{"DRAPreemption": true}
	if findings := aboutPreemption(Check(s, o)); len(findings) != 1 || !strings.Contains(findings[0].Message, "Even with the feature gate DRAPreemption") {
		t.Errorf("the findings are %v", findings)
	}
}

func TestTheValuesKeepPrioritiesPreempting(t *testing.T) {
	for name, want := range map[string]bool{"priorities": true, "clean and installed": false} {
		r := Check(named(t, name))
		preemption, _ := r.Values["preemption"].(map[string]any)
		if enabled := preemption["enabled"] == true; enabled != want {
			t.Errorf("%s: the values are %v", name, r.Values)
		}
		wantFindings(t, aboutPreemption(r))
	}
}
