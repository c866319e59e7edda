package fakegpu

import (
	"slices"
	"testing"

	"apportion.dev/apportion/pkg/testing/samples"
)

func TestAReleasedMachineLoadsWhole(t *testing.T) {
	for _, name := range []string{"first/fake-machine.json", "92dca42/fake-machine.json", "e74c5e7/fake-machine.json", "2a0c06d/fake-machine.json", "d702ba0/fake-machine.json", "983f799/fake-machine.json", "7d9ce34c/fake-machine.json", "fe353940/fake-machine.json"} {
		sample := samples.Read(t, name)
		loaded, err := parseState(sample, t.TempDir())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		samples.Whole(t, sample, loaded)
	}
}

// A claim's record names its partition by profile, start and UUID, so a machine must keep all three.
func TestAReleasedRTXPRO6000KeepsItsPartitions(t *testing.T) {
	loaded, err := parseState(samples.Read(t, "2a0c06d/fake-machine.json"), t.TempDir())
	must(t, err)

	want := []MIGSummary{
		{GPUInstance: 4, Profile: "1g.24gb", Start: 1, UUID: "MIG-38ade847-4c71-58c5-98c8-c276645e075b"},
		{GPUInstance: 2, Profile: "2g.48gb+gfx", Start: 2, UUID: "MIG-632c1e30-4eea-583e-9fd0-1e3e617c0db6"},
	}
	if got := loaded.present()[0].summary(0).MIG; !slices.Equal(got, want) {
		t.Errorf("got the partitions %+v, want %+v", got, want)
	}

	// The first quarter is free, and the second is not.
	gpu := loaded.clone().present()[0]
	if _, err := gpu.createMIG("1g.24gb", 0); err != nil {
		t.Error(err)
	}
	if _, err := gpu.createMIG("1g.24gb", -1); err == nil {
		t.Error("a partition was created on a full GPU")
	}
}
