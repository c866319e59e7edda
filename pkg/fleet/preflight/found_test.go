package preflight

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// 23 checks passed over nothing, so the wrong cluster looked perfect.
func TestAClusterWithoutGPUsDoesNotLookPerfect(t *testing.T) {
	s, o := state{}.snapshot(t)
	s.Nodes = []corev1.Node{{}}
	r := Check(s, o)
	if want := []Name{KubernetesVersion, ExtendedResource, FeatureGates, KubeletVersion, ContainerRuntime, Platform, SecondClass}; !slices.Equal(r.Passed, want) {
		t.Errorf("%v passed, want %v", r.Passed, want)
	}
	r.Found.Context = "staging"
	text, err := r.Text()
	if err != nil || !regexp.MustCompile(`(?s)^Context +staging\nGPU nodes +0 of 1\nDevice plugin +none\nAutoscaler +cluster-autoscaler not found\nApportion +not installed\n.*No node shows a GPU yet`).MatchString(text) {
		t.Errorf("%v:\n%s", err, text)
	}
}

func TestAnInstallationIsFound(t *testing.T) {
	s, o := named(t, "clean and installed")
	for i := range s.Classes {
		s.Classes[i].Labels = map[string]string{"helm.sh/chart": "apportion-0.1.0"}
		s.Classes[i].Annotations = map[string]string{"meta.helm.sh/release-namespace": "kube-gpu"}
	}
	if f := Check(s, o).Found; f.Apportion != "apportion-0.1.0 in namespace kube-gpu" || !slices.Equal(f.DevicePlugins, []string{"DaemonSet kube-system/nvdp"}) {
		t.Errorf("it found %+v", f)
	}
}

func TestANodeSelectorIsProposed(t *testing.T) {
	for label, want := range map[string]string{
		"feature.node.kubernetes.io/pci-10de.present": `nodeSelector: {feature.node.kubernetes.io/pci-10de.present: "true"}`,
		// Without the GPU Operator, a new node might get this one only from the plugin.
		"nvidia.com/gpu.present": "Label the GPU node pools",
	} {
		s, o := state{}.snapshot(t)
		s.Nodes = make([]corev1.Node, 2)
		s.Nodes[0].Name, s.Nodes[0].Labels = "gpu", map[string]string{label: "true"}
		if !slices.ContainsFunc(Check(s, o).Findings, func(f Finding) bool { return f.Check == NodeSelector && strings.Contains(f.Remedy, want) }) {
			t.Errorf("with %s nothing says %q", label, want)
		}
	}
}

func TestAnAutoscalerThatIsNotFoundHasNotPassed(t *testing.T) {
	s, o := named(t, "priorities")
	for namespace, want := range map[string]string{"": "cluster-autoscaler not found", "scaler": "cluster-autoscaler in namespace scaler"} {
		s.Autoscaler = namespace
		r := Check(s, o)
		if rows := fmt.Sprint(r.foundRows()); !strings.Contains(rows, want) || slices.Contains(r.Passed, ClusterAutoscaler) {
			t.Errorf("the report begins with %s, and these checks have passed: %v", rows, r.Passed)
		}
	}
}
