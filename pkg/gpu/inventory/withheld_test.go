package inventory_test

import (
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// drainCall fails the question about the drain while code is set.
type drainCall struct {
	nvml.Interface
	code nvml.Return
}

func (d *drainCall) DeviceQueryDrainState(address *nvml.PciInfo) (nvml.EnableState, nvml.Return) {
	state, _ := d.Interface.DeviceQueryDrainState(address)
	return state, d.code
}

func oneH100(t *testing.T) (_ *fakegpu.Machine, _ *drainCall, read func() inventory.GPU) {
	machine, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "a", GPUs: []string{"h100-sxm5-80gb"}})
	must(t, err)
	library := &drainCall{Interface: machine.NVML()}
	source := inventory.NewNVML(inventory.Options{Library: library})
	t.Cleanup(func() { must(t, source.Close()) })

	return machine, library, func() inventory.GPU {
		node, err := source.Snapshot(t.Context())
		must(t, err)
		return node.GPUs[0]
	}
}

func TestOnlyAnAnswerChangesTheDrainState(t *testing.T) {
	machine, call, read := oneH100(t)
	for i, step := range []struct {
		drained bool
		code    nvml.Return
		want    bool
	}{{true, nvml.ERROR_GPU_IS_LOST, false}, {true, nvml.SUCCESS, true}, {false, nvml.ERROR_UNKNOWN, true}, {false, nvml.SUCCESS, false}} {
		must(t, machine.UpdateCondition("0", func(c *fakegpu.Condition) { c.Drained = step.drained }))
		call.code = step.code
		if gpu := read(); gpu.Condition.Drained != step.want || gpu.Problem != "" {
			t.Errorf("step %d: drained is %t, with the problem %q", i, gpu.Condition.Drained, gpu.Problem)
		}
	}
}

func TestAGPUWhoseMIGModeIsUnknownDoesNotPassForWhole(t *testing.T) {
	machine, _, read := oneH100(t)
	_, err := machine.CreateMIG("0", "3g.40gb", 0)
	must(t, err)

	// The first reading knows of no partition. Later ones keep those that were known.
	for partitions := range 2 {
		must(t, machine.Fail("0", "mig-mode", "timeout"))
		for range 5 {
			if gpu := read(); !gpu.Unconfirmed || !gpu.Retrying || len(gpu.MIG.Instances) != partitions {
				t.Fatalf("got %+v, want an unconfirmed problem and %d partitions", gpu, partitions)
			}
		}

		must(t, machine.Heal("0", "mig-mode"))
		if gpu := read(); gpu.Problem != "" {
			t.Fatalf("the GPU keeps the problem %q", gpu.Problem)
		}
	}
}
