package cordon

import (
	"encoding/json"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/protocol/reservation"
	"apportion.dev/apportion/pkg/testing/samples"
)

func TestAReleasedRequestLoadsWhole(t *testing.T) {
	var node corev1.Node
	if err := json.Unmarshal(samples.Read(t, "5202e85/cordoned-node.json"), &node); err != nil {
		t.Fatal(err)
	}
	request, err := Of(&node, time.Date(2026, 12, 27, 0, 17, 0, 0, time.UTC))
	if err != nil || request == nil {
		t.Fatalf("got %v, %v", request, err)
	}
	value, err := request.Encode()
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, []byte(node.Annotations["apportion.dev/cordon-gpus"]), json.RawMessage(value))
}

func TestAReleasedHoldLoadsWhole(t *testing.T) {
	var node corev1.Node
	if err := json.Unmarshal(samples.Read(t, "853ff05/held-node.json"), &node); err != nil {
		t.Fatal(err)
	}

	request, err := HoldOf(&node, time.Date(2026, 12, 28, 13, 45, 0, 0, time.UTC))
	if err != nil || request == nil {
		t.Fatalf("got %v, %v", request, err)
	}
	value, err := request.Encode()
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, []byte(node.Annotations["apportion.dev/hold-gpus"]), json.RawMessage(value))

	record, _ := reservation.Held(&node)
	samples.Whole(t, []byte(node.Annotations["apportion.dev/preemption"]), record)
}
