package doctor

import (
	"slices"
	"testing"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestTheReportSaysWhichNodeIsNotReady(t *testing.T) {
	result := Result{Nodes: []fleet.GPUNode{
		{Name: "a", Status: fleet.GPUNodeStatus{Stage: fleet.StageReady}},
		{Name: "b", Status: fleet.GPUNodeStatus{Stage: "Driver", BlockedBy: "DriverUnusable"}},
	}}
	result.warnOfNode("a", "a warning")

	got := result.Report().Nodes
	if len(got) != 2 || !got[0].Ready || got[1].Ready || got[1].Status.BlockedBy != "DriverUnusable" || !slices.Equal(got[0].Warnings, []string{"a warning"}) {
		t.Errorf("got %+v", got)
	}
}

func TestTheReportHasAListEvenWithoutNodes(t *testing.T) {
	if new(Result).Report().Nodes == nil {
		t.Error("the nodes would be null")
	}
}
