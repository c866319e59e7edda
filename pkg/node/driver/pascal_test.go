package driver

import (
	"slices"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// pascalLibrary gives all GPUs the compute capability of a Tesla P4.
type pascalLibrary struct{ nvml.Interface }

func (l pascalLibrary) DeviceGetHandleByIndex(index int) (nvml.Device, nvml.Return) {
	device, ret := l.Interface.DeviceGetHandleByIndex(index)
	return pascalGPU{device}, ret
}

type pascalGPU struct{ nvml.Device }

func (pascalGPU) GetCudaComputeCapability() (int, int, nvml.Return) { return 6, 1, nvml.SUCCESS }

func TestAClaimOnAGPUBeforeVoltaIsToldThatComputeIsNotLimited(t *testing.T) {
	// As a T4, the GPU gives a percentage MPS, as earlier releases did on any GPU.
	r := newContainerRig(t, "t4")
	earlier := r.prepareRequests("earlier", request{name: "a", gib: 1, percent: 25})
	r.stop()
	r.library = func() nvml.Interface { return pascalLibrary{r.machine.NVML()} }
	r.start()
	r.eventually("the running claim gets an Event without another Prepare", func() bool { return r.hasEvent("ComputeNotEnforced", "earlier", "older than Volta") })

	if result := r.prepare(earlier)["earlier"]; result.GetError() != "" {
		t.Fatal(result.GetError())
	}
	r.prepareRequests("percent", request{name: "a", gib: 1, percent: 25})
	r.prepareRequests("config", request{name: "a", gib: 1, byConfig: true})

	for name, want := range map[string]metav1.ConditionStatus{"earlier": metav1.ConditionTrue, "config": metav1.ConditionTrue, "percent": metav1.ConditionFalse} {
		r.eventually("claim "+name+" has an Event and the condition MPS="+string(want), func() bool {
			claim, err := r.client.ResourceV1().ResourceClaims("team").Get(t.Context(), name, metav1.GetOptions{})
			if err != nil || len(claim.Status.Devices) == 0 {
				return false
			}
			told := slices.ContainsFunc(claim.Status.Devices[0].Conditions, func(c metav1.Condition) bool {
				return c.Type == "MPS" && c.Status == want && strings.Contains(c.Message, "older than Volta")
			})
			return told && r.hasEvent("ComputeNotEnforced", name, "older than Volta")
		})
		if got := r.limitsOf(r.readSpecs(), true, use{name, ""}); (got == "no MPS") != (want == metav1.ConditionFalse) {
			t.Errorf("a container with claim %s has %s", name, got)
		}
	}
}
