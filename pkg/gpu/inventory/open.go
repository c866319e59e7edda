//go:build linux && cgo

package inventory

import (
	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"
)

// OpenNVML keeps NVML initialized until end is called. The error is a [DriverError]. A shutdown
// that fails is only logged, because the work is done by then.
func OpenNVML(lib nvml.Interface) (end func(), err error) {
	if ret := lib.Init(); ret != nvml.SUCCESS && ret != nvml.ERROR_ALREADY_INITIALIZED {
		return nil, InitError(lib, ret)
	}

	return func() {
		if ret := lib.Shutdown(); ret != nvml.SUCCESS {
			klog.Background().Error(ret, "NVML could not be shut down")
		}
	}, nil
}
