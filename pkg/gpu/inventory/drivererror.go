//go:build linux && cgo

package inventory

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// givenBack is what [Library.Init] returns while an administrator has the driver. NVML's own
// nvmlInit never returns it.
const givenBack = nvml.ERROR_IN_USE

// kernelModule is the folder of the loaded kernel module in sysfs.
const kernelModule = "module/nvidia"

// DriverError is why NVML cannot be used now, with what to do about it.
type DriverError struct {
	Problem string
	// Code is what nvmlInit returned.
	Code nvml.Return
	// Unloaded is true if no kernel module of the driver is loaded. Nothing that was made or
	// set on a GPU, such as a partition, exists any more then.
	Unloaded bool
}

func (e *DriverError) Error() string { return e.Problem }
func (e *DriverError) Unwrap() error { return e.Code }

// InitError explains why the Init of a library returned a code other than success.
func InitError(lib nvml.Interface, ret nvml.Return) *DriverError {
	l, _ := lib.(*Library)
	e := &DriverError{Code: ret, Unloaded: ret == nvml.ERROR_DRIVER_NOT_LOADED}
	switch ret {
	case givenBack:
		e.Problem = "the NVIDIA driver is in use by another process"
		if l == nil {
			break
		}
		if r := l.Release.Request(); r != nil {
			e.Problem = r.String()
		}
	case nvml.ERROR_LIBRARY_NOT_FOUND:
		e.Problem = "no NVIDIA driver was found: install it on the node"
		if l != nil {
			e.Problem, e.Unloaded = l.notFound()
		}
	case nvml.ERROR_DRIVER_NOT_LOADED:
		e.Problem = "the NVIDIA kernel driver is not loaded: load it (modprobe nvidia) or install the NVIDIA driver"
	case nvml.ERROR_LIB_RM_VERSION_MISMATCH:
		e.Problem = "the NVIDIA library and the loaded kernel driver have different versions: finish the NVIDIA driver's upgrade (reload its kernel modules, or reboot the node)"
		if problem := Halves(lib).Problem(); problem != "" {
			e.Problem = problem
		}
	case nvml.ERROR_NO_PERMISSION:
		e.Problem = "there is no permission to use the NVIDIA driver: its device nodes (/dev/nvidiactl) must be readable and writable here"
	case nvml.ERROR_OPERATING_SYSTEM:
		e.Problem = "the NVIDIA driver's device nodes cannot be opened: are /dev/nvidiactl and /dev/nvidia0 there, and allowed by the container's device cgroup?"
	default:
		e.Problem = "the NVIDIA driver cannot be read: " + ret.Error()
	}

	if l != nil && ret != givenBack {
		if err := l.search().Unsupported(); err != nil {
			e.Problem = err.Error()
		}
	}
	return e
}

// notFound is the error of a library that was not loaded at the last Init.
func (l *Library) notFound() (problem string, unloaded bool) {
	_, err := fs.Stat(SysFS(l.driverRoot), kernelModule)
	unloaded = errors.Is(err, fs.ErrNotExist)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.err != nil && !errors.Is(l.err, fs.ErrNotExist):
		return l.err.Error(), unloaded
	case l.explicit != "":
		return fmt.Sprintf("there is no file %s: specify the path of %s, or none to have it searched for", l.explicit, nvmlSoname), unloaded
	}
	return fmt.Sprintf("no NVIDIA driver was found in %s: %s is neither in a usual library directory nor in ld.so.cache; "+
		"install the NVIDIA driver on the node, or specify its root directory (chart value nvidiaDriverRoot)", l.search(), nvmlSoname), unloaded
}
