// Package computemode deals with the compute mode in which earlier software or an administrator has
// left a GPU. The mode lasts until the NVIDIA driver is loaded again.
package computemode

import (
	"context"
	"errors"
	"fmt"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// ErrProhibited is for a GPU on which no process may compute. Only an administrator sets that, so
// it is never undone.
var ErrProhibited = errors.New("its compute mode is PROHIBITED")

// Check fails with [ErrProhibited] if no container could use the GPU with a UUID. If it is to be
// shared, Check also ends a mode that admits only one process, and says so. A mode that cannot be
// read takes no GPU away.
func Check(ctx context.Context, lib nvml.Interface, uuid string, use Use) (reset bool, err error) {
	logger := klog.FromContext(ctx)
	end, err := inventory.OpenNVML(lib)
	if err != nil {
		return false, err
	}
	defer end()
	var mode nvml.ComputeMode
	device, ret := inventory.Handle(lib, uuid)
	if ret == nvml.SUCCESS {
		mode, ret = device.GetComputeMode()
	}
	undo := "nvidia-smi -i " + uuid + " -c DEFAULT on the node"
	switch {
	case ret == inventory.NoAnswer:
		return false, fmt.Errorf("read the compute mode of GPU %s: %w", uuid, ret)
	case ret != nvml.SUCCESS:
		logger.V(2).Info("The compute mode of a GPU is not known", "gpu", uuid, "reason", ret)
	case mode == nvml.COMPUTEMODE_PROHIBITED:
		return false, fmt.Errorf("GPU %s: %w; to use it, run %s", uuid, ErrProhibited, undo)
	case mode != nvml.COMPUTEMODE_DEFAULT && use == Shared:
		if ret := device.SetComputeMode(nvml.COMPUTEMODE_DEFAULT); ret != nvml.SUCCESS {
			return false, fmt.Errorf("GPU %s admits only one process, and its compute mode cannot be changed: %w; run %s", uuid, ret, undo)
		}
		return true, nil
	}
	return false, nil
}

// Use is how a claim has a GPU.
type Use int

// A claim has a GPU to itself, or beside others.
const (
	Alone Use = iota
	Shared
)
