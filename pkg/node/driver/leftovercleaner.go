package driver

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/node/computemode"
	"apportion.dev/apportion/pkg/node/prepare"
)

// leftoverCleaner undoes what earlier software has left on a GPU that would break a claim. It runs on
// the goroutines of the kubelet's calls and of the prober. docs/reference/migration.md lists all that
// such software can leave, and who deals with it.
type leftoverCleaner struct {
	library nvml.Interface
	records claimRecords
	events  *eventRecorder
}

// clear makes a GPU fit for a claim that has all of it, or a share of it.
func (c leftoverCleaner) clear(ctx context.Context, gpu string, shared bool) error {
	use := computemode.Alone
	if shared {
		use = computemode.Shared
	}

	reset, err := computemode.Check(ctx, c.library, gpu, use)
	if reset {
		c.events.recorder.Eventf(c.events.nodeRef, corev1.EventTypeNormal, "ComputeModeReset",
			"GPU %s admitted only one process, and was set to the compute mode DEFAULT for a share", gpu)
	}
	if errors.Is(err, computemode.ErrProhibited) {
		return prepare.Reschedule(err)
	}
	return err
}

// checkComputeMode does for a GPU's present claims what was done when they were prepared.
func (c leftoverCleaner) checkComputeMode(ctx context.Context, gpu string) error {
	records, err := c.records()
	shared := slices.ContainsFunc(records, func(r *prepare.Record) bool {
		return slices.ContainsFunc(r.Devices, func(held prepare.Device) bool {
			return held.GPU == gpu && held.Placement == nil && (held.TotalBytes > 0 || held.Replicas > 0)
		})
	})
	return errors.Join(err, c.clear(ctx, gpu, shared))
}
