package preflight

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestNotesOnPlacement(t *testing.T) {
	for name, test := range map[string]struct {
		nodes    []string
		resource corev1.ResourceName
		replicas string
		// want is in the remedy, or empty for no finding.
		want string
	}{
		"whole GPUs":              {[]string{"a", "b"}, gpuResource, "1", ""},
		"replicas of one GPU":     {[]string{"a"}, gpuResource, "8", ""},
		"replicas of two GPUs":    {[]string{"a"}, gpuResource, "4", "one after the other"},
		"partitions of one node":  {[]string{"a"}, migPrefix + "1g.10gb", "1", ""},
		"partitions of two nodes": {[]string{"a", "b"}, migPrefix + "1g.10gb", "1", "packing.enabled=true"},
	} {
		s, o := state{}.snapshot(t)
		for _, node := range test.nodes {
			s.Nodes = append(s.Nodes, corev1.Node{
				ObjectMeta: metav1.ObjectMeta{Name: node, Labels: map[string]string{"nvidia.com/gpu.replicas": test.replicas}},
				Status:     corev1.NodeStatus{Allocatable: corev1.ResourceList{test.resource: resource.MustParse("8")}},
			})
		}
		found := slices.DeleteFunc(Check(s, o).Findings, func(f Finding) bool { return f.Check != Placement })
		if len(found) != min(1, len(test.want)) || len(found) > 0 && !strings.Contains(found[0].Remedy, test.want) {
			t.Errorf("%s: got %+v, want %q", name, found, test.want)
		}
	}
}
