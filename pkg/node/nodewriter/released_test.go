package nodewriter

import (
	"encoding/json"
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/testing/samples"
)

// The Node had eight GPUs when it got its number. With the two that remain, it would get another.
func TestANodeKeepsTheNumberThatAReleaseGaveIt(t *testing.T) {
	var node *corev1.Node
	if err := json.Unmarshal(samples.Read(t, "27d9588/numbered-node.json"), &node); err != nil {
		t.Fatal(err)
	}

	l := Labels{Nodes: fake.NewClientset(node).CoreV1().Nodes(), Warn: func(_, format string, args ...any) { t.Errorf(format, args...) }}
	if l.checkFillOrder(node, nil) == nil {
		t.Error("the Node's number is not found")
	}

	view := follow.View{Node: inventory.Node{GPUs: []inventory.GPU{{ProductName: "L4"}, {ProductName: "L4"}}}, Model: &devicemodel.Model{}}
	_, err := l.apply(t.Context(), node, view)
	if err := errors.Join(err, l.applyFillOrder(t.Context(), node, view)); err != nil {
		t.Fatal(err)
	}

	kept, err := l.Nodes.Get(t.Context(), node.Name, metav1.GetOptions{})
	if err != nil || kept.Labels["apportion.dev/fill-order"] != "4" {
		t.Errorf("the labels are %v, %v", kept.GetLabels(), err)
	}
}
