package prepare

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
)

// countedTimeSlices counts the runs of nvidia-smi.
type countedTimeSlices struct {
	runs    atomic.Int32
	failure error
}

func (c *countedTimeSlices) Set(context.Context, string, string) error {
	c.runs.Add(1)
	return c.failure
}

func TestARepairSetsEachGPUsTimeSliceOnce(t *testing.T) {
	n := newNode(t, t.TempDir())
	for i := range 20 {
		device := share([]string{"gpu-a", "gpu-b"}[i%2], fmt.Sprint("s", i), "1Gi")
		n.mustPrepare(t, configured(claim(fmt.Sprint(i), device), config(fromClaim, "GPUConfig", `"sharing":{"timeSlicing":{"interval":"Long"}}`)))
	}
	smi := &countedTimeSlices{}
	n.TimeSlices = smi

	for _, step := range []struct {
		name, driver string
		repair       func(context.Context) error
		failure      error
	}{
		{"a restart", n.driver, n.Reconcile, nil},
		{"a reload of the same driver", n.driver, n.Repair, nil},
		{"an upgrade of the driver", "590.1.1", n.Repair, nil},
		{"a failure", "590.1.1", n.Repair, errors.New("no")},
		{"its retry", "590.1.1", n.Finish, nil},
	} {
		n.driver = step.driver
		smi.failure = step.failure
		err := step.repair(t.Context())
		if runs := smi.runs.Swap(0); runs != 2 || !errors.Is(err, step.failure) {
			t.Errorf("after %s, nvidia-smi ran %d times for two GPUs (%v)", step.name, runs, err)
		}
	}
}
