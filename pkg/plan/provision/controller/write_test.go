package controller

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"

	"apportion.dev/apportion/pkg/util/singleton"
)

// created receives the Events that are created. Merging two would be a patch.
type created struct {
	record.EventSink
	events chan *corev1.Event
}

func (c created) Create(event *corev1.Event) (*corev1.Event, error) {
	c.events <- event
	return event, nil
}

func TestEventsThatDifferInTheirMessageAreNotMerged(t *testing.T) {
	sink := created{events: make(chan *corev1.Event, 2)}
	recorder, pod := singleton.NewRecorder(t.Context(), sink, Name), &corev1.ObjectReference{Kind: "Pod", Namespace: "team", Name: "job"}
	for _, message := range []string{"no type has room", "the pool is at its limit"} {
		recorder.Event(pod, corev1.EventTypeWarning, "NoNodePlanned", message)
		select {
		case event := <-sink.events:
			if event.Message != message || event.Action != "" || event.ReportingController != "apportion-provisioner" {
				t.Errorf("got %+v, want the provisioner's message %q without an action", event, message)
			}
		case <-time.After(time.Minute):
			t.Fatalf("no Event says %q", message)
		}
	}
}
