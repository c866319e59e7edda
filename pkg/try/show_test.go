package try

import (
	"testing"

	"apportion.dev/apportion/pkg/plan/plantest"
)

func TestTheExampleIsNeverAPodThatWaits(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", Product: plantest.L4, GPUs: 1})
	c.AddPod(plantest.Pod{Name: "running", Node: "a", Wants: plantest.GPUs(1)})
	c.AddPod(plantest.Pod{Name: "waiting", Wants: plantest.GPUs(1)})
	r := &rig{Cluster: &Cluster{}}
	r.Input = *c.Input()

	if pod, _ := r.example(); pod == nil || pod.Name != "running" {
		t.Errorf("the example is %v", pod)
	}
}
