package driver

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/node/internal/computemode"
	"apportion.dev/apportion/pkg/node/prepare"
)

// clearLeftovers undoes what earlier software has left on a GPU that would break a claim.
// docs/reference/migration.md lists all that it can leave, and who deals with it.
func (d *Driver) clearLeftovers(ctx context.Context, gpu string, shared bool) error {
	use := computemode.Alone
	if shared {
		use = computemode.Shared
	}
	reset, err := computemode.Check(ctx, d.Library, gpu, use)
	if reset {
		d.events.recorder.Eventf(d.events.nodeRef, corev1.EventTypeNormal, "ComputeModeReset",
			"GPU %s admitted only one process, and was set to the compute mode DEFAULT for a share", gpu)
	}
	if errors.Is(err, computemode.ErrProhibited) {
		return prepare.Reschedule(err)
	}
	return err
}

// watchComputeMode does for a GPU's present claims what was done when they were prepared.
func (d *Driver) watchComputeMode(ctx context.Context, gpu string) error {
	records, err := d.preparer.Prepared()
	shared := slices.ContainsFunc(records, func(r *prepare.Record) bool {
		return slices.ContainsFunc(r.Devices, func(held prepare.Device) bool {
			return held.GPU == gpu && held.Placement == nil && (held.TotalBytes > 0 || held.Replicas > 0)
		})
	})
	return errors.Join(err, d.clearLeftovers(ctx, gpu, shared))
}
