package clibrary

// #include "library.h"
import "C"

import (
	"errors"
	"os"
	"slices"
	"unsafe"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/util/cgroup"
)

// contextBytes is the memory that a context takes for itself. The size of a real one depends on the
// GPU and the driver; this one is the fake's own choice.
const contextBytes = 256 << 20

// cudaContext is the primary context of a device.
type cudaContext struct {
	device    *cudaDevice
	retained  int
	allocator *fakegpu.Allocator
	// used is all its memory in bytes.
	used   uint64
	memory deviceMemory
	// working says that it has launched a kernel.
	working bool
	// fault is the error of a kernel. cuda.h: any further work then fails in the same way.
	fault error
}

// inContext is [initialized] for the functions of the thread's current context.
func inContext(call func(*cudaContext) error) C.int {
	return initialized(func() error {
		c, ret := behind[*cudaContext](C.currentContext())
		if ret != nvml.SUCCESS {
			return errInvalidContext
		}
		if c.fault != nil {
			return c.fault
		}
		return call(c)
	})
}

// newContext creates a context whose memory is charged to this process's cgroup.
func newContext(d *cudaDevice) (*cudaContext, error) {
	if err := cuda.mps.checkRoom(cuda.machine, d.UUID); err != nil {
		return nil, err
	}

	own, err := cgroup.Of(os.DirFS("/"), "self")
	if err != nil {
		return nil, err
	}
	c := &cudaContext{device: d}
	if c.allocator, err = cuda.machine.NewAllocator(d.UUID, own); err != nil {
		return nil, err
	}
	if err := c.take(contextBytes); err != nil {
		return nil, errors.Join(err, c.allocator.Close())
	}
	return c, nil
}

// take takes memory of the device.
func (c *cudaContext) take(bytes uint64) error {
	if bytes > cuda.mps.memoryLeft(c.used) {
		return errOutOfMemory
	}
	err := c.allocator.Allocate(bytes)
	if errors.Is(err, fakegpu.ErrOutOfMemory) {
		return errOutOfMemory
	}
	if err == nil {
		c.used += bytes
	}
	return err
}

//export cuDevicePrimaryCtxRetain
func cuDevicePrimaryCtxRetain(to *unsafe.Pointer, device C.int) C.int {
	return onDevice(device, func(d *cudaDevice) (err error) {
		if d.primary == nil {
			if d.primary, err = newContext(d); err != nil {
				return err
			}
		}
		d.primary.retained++
		return give(to, handleOf(d.primary))
	})
}

//export cuDevicePrimaryCtxRelease_v2
func cuDevicePrimaryCtxRelease_v2(device C.int) C.int {
	return onDevice(device, func(d *cudaDevice) error {
		c := d.primary
		if c == nil {
			return errInvalidContext
		}
		if c.retained--; c.retained > 0 {
			return nil
		}
		d.primary = nil
		drop(handleOf(c))
		return c.allocator.Close()
	})
}

//export cuCtxSetCurrent
func cuCtxSetCurrent(context unsafe.Pointer) C.int {
	return initialized(func() error {
		if _, ret := behind[*cudaContext](context); context != nil && ret != nvml.SUCCESS {
			return errInvalidContext
		}
		C.setCurrentContext(context)
		return nil
	})
}

//export cuCtxGetCurrent
func cuCtxGetCurrent(to *unsafe.Pointer) C.int {
	return initialized(func() error { return give(to, C.currentContext()) })
}

//export cuCtxGetDevice
func cuCtxGetDevice(to *C.int) C.int {
	return inContext(func(c *cudaContext) error { return give(to, C.int(slices.Index(cuda.devices, c.device))) })
}

// cuda.h: a limit on a context's multiprocessors is supported only under MPS.
//
//export cuCtxGetExecAffinity
func cuCtxGetExecAffinity(to unsafe.Pointer, kind C.int) C.int {
	return inContext(func(c *cudaContext) error {
		if kind != 0 || cuda.mps == nil {
			return errUnsupportedAffinity
		}
		return give((*[2]uint32)(to), [2]uint32{0, uint32(c.device.Multiprocessors)})
	})
}

// Kernels have ended when their launch returns, so only their fault is left to report.
//
//export cuCtxSynchronize
func cuCtxSynchronize() C.int { return inContext(func(*cudaContext) error { return nil }) }

//export cuMemGetInfo_v2
func cuMemGetInfo_v2(toFree, toTotal *C.size_t) C.int {
	return inContext(func(c *cudaContext) error {
		free, total, err := c.allocator.Memory()
		if err != nil {
			return err
		}
		free = min(free, cuda.mps.memoryLeft(c.used))
		return errors.Join(give(toFree, C.size_t(free)), give(toTotal, C.size_t(total)))
	})
}

//export cuMemAlloc_v2
func cuMemAlloc_v2(to *C.ulonglong, bytes C.size_t) C.int {
	return inContext(func(c *cudaContext) error {
		if to == nil || bytes == 0 {
			return errInvalidValue
		}
		if err := c.take(uint64(bytes)); err != nil {
			return err
		}
		return give(to, C.ulonglong(c.memory.add(uint64(bytes))))
	})
}

//export cuMemFree_v2
func cuMemFree_v2(address C.ulonglong) C.int {
	return inContext(func(c *cudaContext) error {
		bytes := c.memory.remove(uint64(address))
		if bytes == 0 {
			return errInvalidValue
		}
		c.used -= bytes
		return c.allocator.Free(bytes)
	})
}

//export cuMemcpyDtoH_v2
func cuMemcpyDtoH_v2(to unsafe.Pointer, from C.ulonglong, bytes C.size_t) C.int {
	return inContext(func(c *cudaContext) error {
		if to == nil || !c.memory.has(uint64(from), uint64(bytes)) {
			return errInvalidValue
		}
		c.memory.read(unsafe.Slice((*byte)(to), bytes), uint64(from))
		return nil
	})
}
