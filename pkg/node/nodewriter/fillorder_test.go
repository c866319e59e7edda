package nodewriter

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/protocol/packing"
)

func numbered(value string) *corev1.Node {
	node := &corev1.Node{Name: "gpu-7"}
	if value != "" {
		node.Labels = map[string]string{packing.FillOrderLabel: value}
	}
	return node
}

func TestANodeGetsItsNumberOnce(t *testing.T) {
	two := inventory.Node{GPUs: make([]inventory.GPU, 2)}
	for name, test := range map[string]struct {
		facts              inventory.Node
		skipped            []devicemodel.Skipped
		stored, seen, want string
	}{
		"two GPUs":                  {facts: two, want: "2"},
		"one of them is excluded":   {facts: two, skipped: []devicemodel.Skipped{{ByPolicy: true}}, want: "1"},
		"an excluded GPU is gone":   {facts: two, skipped: []devicemodel.Skipped{{UUID: "GPU-gone", ByPolicy: true}}, want: "2"},
		"no GPUs":                   {},
		"an unreadable driver":      {facts: inventory.Node{GPUs: two.GPUs, Problem: "not loaded"}},
		"an administrator's number": {facts: two, stored: "15", seen: "15", want: "15"},
		"which is not seen yet":     {facts: two, stored: "15", want: "15"},
	} {
		l := Labels{Nodes: fake.NewClientset().CoreV1().Nodes()}
		if _, err := l.Nodes.Create(t.Context(), numbered(test.stored), metav1.CreateOptions{FieldManager: "kubectl"}); err != nil {
			t.Fatal(err)
		}
		if err := l.applyFillOrder(t.Context(), numbered(test.seen), follow.View{Node: test.facts, Model: &devicemodel.Model{Skipped: test.skipped}}); err != nil {
			t.Fatal(err)
		}

		node, err := l.Nodes.Get(t.Context(), "gpu-7", metav1.GetOptions{})
		if err != nil || node.Labels[packing.FillOrderLabel] != test.want {
			t.Fatalf("%s: got %v, %v; want %q", name, node.Labels, err, test.want)
		}
		if own, err := ownLabels(node); err != nil || len(own) > 0 {
			t.Errorf("%s: the plugin would remove %v again (%v)", name, own, err)
		}
	}
}

func TestEachInvalidNumberIsReportedOnce(t *testing.T) {
	var warned []string
	var last *string
	for _, value := range []string{"", "3", "16", "16", "07", "7", "07"} {
		l := Labels{Warn: func(string, string, ...any) { warned = append(warned, value) }}
		last = l.checkFillOrder(numbered(value), last)
	}

	if want := []string{"16", "07", "07"}; !slices.Equal(warned, want) {
		t.Errorf("warned about %q, want %q", warned, want)
	}
}
