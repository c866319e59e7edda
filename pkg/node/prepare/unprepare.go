package prepare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// undo takes back what was done for a recorded claim, then removes its record.
func (p *Preparer) undo(ctx context.Context, operation string, record *Record) (err error) {
	started := time.Now()
	defer func() { p.Observe(operation, "undo", time.Since(started), err) }()
	p.undoing.Store(record.Claim.UID, true)
	defer p.undoing.Delete(record.Claim.UID)
	if err := p.undoSteps(ctx, record); err != nil {
		return err
	}
	// gofail: var undoAfterSteps struct{}
	p.releases.note(record)
	if err := p.store.remove(record.Claim.UID); err != nil {
		return fmt.Errorf("remove the record of claim %s: %w", record.Claim, err)
	}
	// gofail: var undoAfterRecord struct{}
	p.unrepaired.Delete(record.Claim.UID)
	p.sweepLibraries(ctx)
	p.Changed()
	return nil
}

func (p *Preparer) undoSteps(ctx context.Context, record *Record) error {
	for _, step := range slices.Backward(p.steps(record)) {
		if step.Undo == nil {
			continue
		}

		// No partition survives a reboot, so nothing waits for a GPU that has not come back from one.
		if err := step.Undo(ctx); err != nil && (!isLeftOut(err) || record.BootID == p.BootID) {
			return fmt.Errorf("undo %s of claim %s: %w", step.Name, record.Claim, err)
		}
	}
	return nil
}

// isLeftOut is true if NVML does not list a GPU that is still in the machine.
func isLeftOut(err error) bool {
	unreachable, found := errors.AsType[*inventory.UnreachableError](err)
	return found && unreachable.Code == nvml.ERROR_NOT_FOUND
}

// Unprepare takes back what Prepare did. It succeeds for a claim that is unknown, whose record is
// damaged or whose GPU is gone. It returns within 40 seconds, even if a GPU does not answer.
func (p *Preparer) Unprepare(ctx context.Context, uid types.UID) error {
	if err := checkUID(uid); err != nil {
		return err
	}
	p.unprepares.note(uid)
	var held []string
	if r, err := p.store.get(uid); err == nil && r != nil {
		held = gpus(r.Devices)
	}
	return p.inTime(ctx, held, func(ctx context.Context) error { return p.unprepareClaim(ctx, uid) })
}

// unprepareClaim does Unprepare's work.
func (p *Preparer) unprepareClaim(ctx context.Context, uid types.UID) error {
	started := time.Now()
	unlock, err := p.claims.lock(ctx, string(uid))
	if err != nil {
		p.Observe(opUnprepare, "lock", time.Since(started), err)
		return err
	}
	defer unlock()
	return p.takeBack(ctx, uid, started)
}

// takeBack does the work of an Unprepare that began at started, while the claim is held.
func (p *Preparer) takeBack(ctx context.Context, uid types.UID, started time.Time) error {
	record, err := p.store.get(uid)
	if err != nil {
		return err
	}
	if record == nil {
		return p.Specs.Remove(uid)
	}
	if slices.ContainsFunc(record.Devices, p.hangs) {
		return p.takeBackAroundHang(ctx, record)
	}
	if err := p.releaseCompute(ctx, uid, record.Devices); err != nil {
		return err
	}
	release, err := p.gpus.lock(ctx, gpus(record.Devices))
	p.Observe(opUnprepare, "lock", time.Since(started), err)
	if err != nil {
		return err
	}
	defer release()
	// gofail: var unprepareLocked struct{}
	return p.undoLaterOrFail(ctx, record, p.undo(ctx, opUnprepare, record))
}

// undoLaterOrFail takes the result of an undo, and postpones the rest if a repair will follow.
func (p *Preparer) undoLaterOrFail(ctx context.Context, record *Record, err error) error {
	_, noDriver := errors.AsType[*inventory.DriverError](err)
	_, noGPU := errors.AsType[*inventory.UnreachableError](err)
	_, stuck := errors.AsType[stuckError](err)
	if noDriver || stuck || isLeftOut(err) || (noGPU && slices.ContainsFunc(record.Devices, p.knownUnusable)) {
		return p.undoLater(ctx, record, err)
	}
	return err
}

// knownUnusable says whether the driver knows that a device is gone or cannot be used. Only then does
// it notice the GPU's return, and call [Preparer.Repair].
func (p *Preparer) knownUnusable(d Device) bool {
	target, ok := p.Resolve(d.Device)
	return !ok || target.Health.Unusable
}

// undoLater ends a claim that may have left something on a GPU that only the NVIDIA driver can
// undo. Its pods must not wait for the driver or the GPU, because whoever is changing or repairing
// them may be waiting for the pods. The record keeps the devices from other claims until both answer
// again, and [Preparer.Repair] or [Preparer.Finish] undoes the rest.
func (p *Preparer) undoLater(ctx context.Context, record *Record, reason error) error {
	if err := p.store.unfinished(record); err != nil {
		return errors.Join(reason, err)
	}
	klog.FromContext(ctx).Info("The rest of a claim is undone when the NVIDIA driver and the GPU answer again", "claim", record.Claim, "reason", reason)
	p.Changed()
	return nil
}
