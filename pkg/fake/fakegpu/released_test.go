package fakegpu

import (
	"testing"

	"apportion.dev/apportion/internal/testing/samples"
)

func TestAReleasedMachineLoadsWhole(t *testing.T) {
	sample := samples.Read(t, "first/fake-machine.json")
	loaded, err := parseState(sample, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, loaded)
}
