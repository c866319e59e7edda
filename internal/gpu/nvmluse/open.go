//go:build linux && cgo

// Package nvmluse is for those who need NVML for one piece of work: open, or closed by Apportion's own
// monitoring. It does not know what the work is.
package nvmluse

import (
	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// Open keeps NVML initialized until end is called. The error is an [inventory.DriverError]. A shutdown
// that fails is only logged, because the work is done by then.
func Open(lib nvml.Interface) (end func(), err error) {
	if ret := lib.Init(); ret != nvml.SUCCESS && ret != nvml.ERROR_ALREADY_INITIALIZED {
		return nil, inventory.InitError(lib, ret)
	}

	return func() {
		if ret := lib.Shutdown(); ret != nvml.SUCCESS {
			klog.Background().Error(ret, "NVML could not be shut down")
		}
	}, nil
}
