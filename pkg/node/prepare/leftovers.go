package prepare

import (
	"errors"
	"fmt"
	"slices"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// UnfinishedError is the error of [Preparer.Finish] for claims that it could not undo.
type UnfinishedError struct {
	// GPUs are the UUIDs of all GPUs that those claims still hold, sorted.
	GPUs []string
	// Err is the first claim's.
	Err error
}

func (e *UnfinishedError) Error() string { return e.Err.Error() }
func (e *UnfinishedError) Unwrap() error { return e.Err }

// ErrCleanupFailed is the cause of a refusal that has already shown that it does not end by itself.
var ErrCleanupFailed = errors.New("its cleanup keeps failing")

// available fails if the devices conflict with those of other claims. The caller holds their GPUs, so
// an unfinished record on them is not being prepared: it stands for what an earlier claim has left.
func available(others []*Record, ref ClaimRef, devices []Device) error {
	prepared := slices.DeleteFunc(slices.Clone(others), func(r *Record) bool { return r.State == Preparing })
	if err := conflict(prepared, ref, devices); err != nil {
		return err
	}
	if len(prepared) == len(others) || conflict(others, ref, devices) == nil {
		return nil
	}

	cause := errors.New("its cleanup has not finished")
	if slices.ContainsFunc(devices, func(d Device) bool { return d.planned.target.NotReady == string(fleet.CleanupFailed) }) {
		cause = ErrCleanupFailed
	}
	return Reschedule(fmt.Errorf("an earlier claim still occupies the GPU, because %w; delete the pod to get another GPU", cause))
}
