package reservation

import (
	"encoding/json"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/testing/samples"
)

func TestAReleasedReservationLoadsWhole(t *testing.T) {
	var node corev1.Node
	if err := json.Unmarshal(samples.Read(t, "5202e85/reserved-node.json"), &node); err != nil {
		t.Fatal(err)
	}
	record, held := Held(&node)
	if !held {
		t.Error("the node does not count as reserved")
	}
	samples.Whole(t, []byte(node.Annotations["apportion.dev/preemption"]), record)
}
