package mig

import (
	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// RefusedError says that the NVIDIA driver has refused a step of making a partition, for a reason
// that would also stop every other partition of that GPU.
type RefusedError struct {
	error
	// GPU is the GPU's UUID.
	GPU string
	// Cause is equal for refusals that are alike.
	Cause Cause
}

func (e *RefusedError) Unwrap() error { return e.error }

// Cause is which call NVML has refused, and with which code. Processes is empty unless processes on
// that GPU are the reason.
type Cause struct {
	Call      string
	Code      nvml.Return
	Processes string
}

// refused makes the error of a call a [RefusedError]. It leaves out a GPU that is lost or hangs.
func (g *gpu) refused(call string, ret nvml.Return, err error) error {
	if ret == nvml.ERROR_GPU_IS_LOST || ret == inventory.NoAnswer {
		return err
	}

	cause := Cause{Call: call, Code: ret}
	if ret == nvml.ERROR_IN_USE {
		cause.Processes = inventory.Users(g.lib, g.device)
	}
	return &RefusedError{error: err, GPU: g.uuid, Cause: cause}
}
