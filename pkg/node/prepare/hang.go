package prepare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"apportion.dev/apportion/internal/util/atomicfile"
)

var errNoAnswer = errors.New("a call to NVML hangs or fails")

// hangs reports whether the driver knows that a call hangs for the device's GPU. It calls
// [Preparer.Repair] when that ends.
func (p *Preparer) hangs(d Device) bool {
	target, _ := p.Resolve(d.Device)
	return target.Hangs()
}

// answering fails if the GPU of a device hangs. A pod with admin access would get no other GPU.
func answering(devices []Device) error {
	for _, d := range devices {
		if d.planned.target.Hangs() && !d.AdminAccess {
			return Reschedule(noAnswer(d.GPU))
		}
	}
	return nil
}

func noAnswer(gpus ...string) error {
	return fmt.Errorf("GPU %s does not answer: %w; delete the pod to get another GPU", strings.Join(gpus, " or "), errNoAnswer)
}

// takeBackAroundHang ends a claim without touching the GPUs that hang, or their locks. Its other GPUs
// are free at once, and the record keeps the rest. The caller holds the claim, so no call of the claim
// that changes something is under way.
func (p *Preparer) takeBackAroundHang(ctx context.Context, record *Record) error {
	now := *record
	now.Devices = slices.DeleteFunc(slices.Clone(record.Devices), p.hangs)
	later := *record
	later.State = Preparing
	later.Devices = slices.DeleteFunc(slices.Clone(record.Devices), func(d Device) bool {
		return slices.ContainsFunc(now.Devices, func(undone Device) bool { return undone.Device == d.Device })
	})

	if err := p.releaseCompute(ctx, record.Claim.UID, now.Devices); err != nil {
		return err
	}
	release, err := p.gpus.lock(ctx, gpus(now.Devices))
	if err != nil {
		return err
	}
	defer release()
	if len(later.Devices) == 0 {
		return p.undo(ctx, opUnprepare, record) // The hang has just ended.
	}

	if err := p.undoLater(ctx, record, errNoAnswer); err != nil {
		return err
	}
	if err := p.undoSteps(ctx, &now); err != nil {
		return p.undoLaterOrFail(ctx, record, err)
	}
	p.releases.note(&now)
	defer p.Changed()
	return p.put(opUnprepare, &later, atomicfile.Replace)
}
