package nodewriter

import (
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	applycorev1 "k8s.io/client-go/applyconfigurations/core/v1"
	"k8s.io/client-go/kubernetes/fake"
)

func TestALabelThatAnotherManagerHasTooFreezesNoOther(t *testing.T) {
	const major, full = "nvidia.com/cuda.driver-version.major", "nvidia.com/cuda.driver-version.full"
	node := &corev1.Node{Name: "node-a", UID: "node-uid"}
	// This client tracks field managers with the API server's code.
	w := Labels{Nodes: fake.NewClientset(node).CoreV1().Nodes()}
	if err := w.applyAs(t.Context(), labelManager, node, map[string]string{major: "580", full: "580.95.05"}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Nodes.Apply(t.Context(), applycorev1.Node("node-a").WithLabels(map[string]string{major: "580"}), metav1.ApplyOptions{FieldManager: "gitops"}); err != nil {
		t.Fatal(err)
	}
	if err := w.applyAs(t.Context(), labelManager, node, map[string]string{major: "590", full: "590.48.01"}); err != nil {
		t.Fatal(err)
	}
	node, err := w.Nodes.Get(t.Context(), "node-a", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if want := map[string]string{major: "580", full: "590.48.01"}; !maps.Equal(node.Labels, want) {
		t.Errorf("the labels are %v, want %v", node.Labels, want)
	}
	// The next round reports the label as somebody else's.
	if own, err := ownLabels(node); err != nil || !maps.Equal(own, map[string]string{full: "590.48.01"}) {
		t.Errorf("the driver's own are %v, %v", own, err)
	}
}
