package prepare

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"sync"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/api/resource/v1alpha1"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

// timeSliceResults has, for one repair of the node, the result of setting each GPU's time slice.
type timeSliceResults struct{ byGPU sync.Map }

// setTimeSlice runs nvidia-smi while the GPU is held, so a repair of the node does it only for the GPU's
// first claim. That is safe because the claims of a GPU agree on the interval, and because a reload of
// the NVIDIA driver begins another repair.
func (p *Preparer) setTimeSlice(ctx context.Context, d Device) error {
	results := cmp.Or(d.planned.timeSlices, &timeSliceResults{})
	if result, known := results.byGPU.Load(d.GPU); known {
		err, _ := result.(error)
		return err
	}

	err := p.TimeSlices.Set(ctx, cmp.Or(d.planned.target.PCIBusID, d.GPU), d.TimeSlice)
	// A call that ran out of time is tried again within the same repair.
	if !errors.Is(err, context.DeadlineExceeded) {
		results.byGPU.Store(d.GPU, err)
	}
	return err
}

// timeSlicesDir has a file for each GPU whose time slice could not be set back.
const timeSlicesDir = "time-slices"

func (p *Preparer) notReset(gpu string) string {
	return filepath.Join(p.Dir, timeSlicesDir, url.PathEscape(gpu))
}

func (p *Preparer) markNotReset(gpu string) error {
	return atomicfile.WriteVolatile(p.notReset(gpu), nil, 0o600)
}

func isThere(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// resetTimeSlice gives a GPU its default interval back. A GPU that cannot be used, or keeps the
// wrong interval, must not keep a claim from ending: it is noted, and the next claim that gets the
// GPU tries again. So does the next call if the caller gave up.
func (p *Preparer) resetTimeSlice(ctx context.Context, d Device) error {
	target, _ := p.Resolve(d.Device)
	if p.unreachable(d) || target.Problem != "" {
		return p.markNotReset(d.GPU)
	}
	err := p.TimeSlices.Set(ctx, cmp.Or(target.PCIBusID, d.GPU), string(v1alpha1.TimeSliceDefault))
	if err != nil && ctx.Err() != nil {
		return err
	}
	if err != nil {
		klog.FromContext(ctx).Error(err, "The time slice of a GPU could not be reset to its default", "gpu", d.GPU)
		return p.markNotReset(d.GPU)
	}
	return os.RemoveAll(p.notReset(d.GPU))
}
