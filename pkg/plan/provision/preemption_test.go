package provision_test

import (
	"testing"

	"apportion.dev/apportion/pkg/protocol/reservation"
)

func TestNoNodeIsLaunchedForRoomThatPreemptionHasReserved(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	w.set(&w.Cluster, `
Nodes: [{metadata: {name: node}, status: {allocatable: {pods: 9}, conditions: [{type: Ready, status: "True"}]}}]
Slices: [{spec: {driver: d, nodeName: node, pool: {name: node, resourceSliceCount: 1}, devices: [{name: g0}, {name: g1}]}}]`)
	var err error
	w.Nodes[0], err = reservation.Write(w.Nodes[0], reservation.Record{Value: "c", Deadline: w.Now, Pods: []reservation.Pod{{Namespace: "default", Name: "c", UID: "c"}}})
	if err != nil {
		t.Fatal(err)
	}
	// Pod c has one GPU, and pod a gets the other when the taint is gone.
	w.after(0, "NodePlanned b in a")
}
