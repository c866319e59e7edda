package clibrary

// #include "library.h"
import "C"

import (
	"unsafe"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/ptx"
)

const (
	// The options of the compiler, in cuda.h.
	jitErrorLog     = 5
	jitErrorLogSize = 6

	maxThreadsPerBlock = 1024
	// workPercent is how busy a context keeps its device from its first kernel on. The fake does
	// not time kernels.
	workPercent = 10
)

// cudaModule is a module with its one kernel, which is a [*ptx.Kernel] as a handle.
type cudaModule struct{ kernel *ptx.Kernel }

//export cuModuleLoadDataEx
func cuModuleLoadDataEx(to *unsafe.Pointer, image *C.char, count C.uint, options *C.int, values *unsafe.Pointer) C.int {
	return inContext(func(*cudaContext) error {
		kernel, err := ptx.Parse(C.GoString(image))
		if err == nil {
			return give(to, handleOf(cudaModule{kernel}))
		}
		var log *C.char
		var size int
		given := arguments{unsafe.Pointer(values)}
		for i, option := range unsafe.Slice(options, count) {
			switch option {
			case jitErrorLog:
				log = (*C.char)(given.pointer(i))
			case jitErrorLogSize:
				size = int(uint32(given.number(i)))
			}
		}
		if log != nil {
			if err := giveText(log, size, err.Error()); err != nil {
				return err
			}
		}
		return errInvalidPTX
	})
}

//export cuModuleGetFunction
func cuModuleGetFunction(to *unsafe.Pointer, module unsafe.Pointer, name *C.char) C.int {
	return inContext(func(*cudaContext) error {
		m, ret := behind[cudaModule](module)
		if ret != nvml.SUCCESS {
			return errInvalidHandle
		}
		if m.kernel.Name != C.GoString(name) {
			return errNotFound
		}
		return give(to, handleOf(m.kernel))
	})
}

// Only grids of one dimension on the default stream are known.
//
//export cuLaunchKernel
func cuLaunchKernel(function unsafe.Pointer, gridX, gridY, gridZ, blockX, blockY, blockZ, sharedBytes C.uint,
	stream unsafe.Pointer, parameters, extra *unsafe.Pointer,
) C.int {
	return inContext(func(c *cudaContext) error {
		kernel, ret := behind[*ptx.Kernel](function)
		if ret != nvml.SUCCESS || stream != nil {
			return errInvalidHandle
		}
		flat := [4]C.uint{gridY, gridZ, blockY, blockZ} == [4]C.uint{1, 1, 1, 1}
		if !flat || gridX == 0 || blockX == 0 || blockX > maxThreadsPerBlock || sharedBytes != 0 || parameters == nil || extra != nil {
			return errInvalidValue
		}
		values := make([]uint64, len(kernel.ParameterBits))
		for i, p := range unsafe.Slice(parameters, len(values)) {
			if kernel.ParameterBits[i] == 32 {
				values[i] = uint64(*(*uint32)(p))
			} else {
				values[i] = *(*uint64)(p)
			}
		}
		if !c.working {
			if err := c.allocator.Work(workPercent); err != nil {
				return err
			}
			c.working = true
		}
		// A launch does not wait for its kernel, so a later call reports the fault.
		c.fault = kernel.Run(uint32(gridX), uint32(blockX), values, c.memory.store)
		return nil
	})
}
