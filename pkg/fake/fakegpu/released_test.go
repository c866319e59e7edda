package fakegpu

import (
	"testing"

	"apportion.dev/apportion/internal/testing/samples"
)

func TestAReleasedMachineLoadsWhole(t *testing.T) {
	for _, name := range []string{"first/fake-machine.json", "92dca42/fake-machine.json", "e74c5e7/fake-machine.json"} {
		sample := samples.Read(t, name)
		loaded, err := parseState(sample, t.TempDir())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		samples.Whole(t, sample, loaded)
	}
}
