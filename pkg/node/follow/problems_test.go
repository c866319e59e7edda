package follow

import (
	"testing"
	"time"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

func TestTheEndOfOneProblemLeavesTheTaintOfAnother(t *testing.T) {
	s := New(devicemodel.Policy{TaintDomain: "gpu.apportion.dev"}, "boot-1")
	for _, event := range []Event{
		Started{Node: node()},
		Problem{Reason: fleet.CleanupFailed, GPUs: []string{uuid}},
		PartitionsRefused{GPUs: []string{uuid}},
		PartitionsRefused{},
	} {
		s, _ = Step(s, event, time.Time{})
	}

	gpu, _ := s.View().Model.GPU(uuid)
	if gpu.NotReady != string(fleet.CleanupFailed) || len(s.View().Problems) != 1 {
		t.Errorf("the GPU is withheld for %q, and the node has the problems %+v", gpu.NotReady, s.View().Problems)
	}
}
