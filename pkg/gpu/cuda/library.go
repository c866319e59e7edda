//go:build linux && cgo

package cuda

// #cgo LDFLAGS: -ldl
// #include <stdlib.h>
// #include "library.h"
import "C"

import (
	"fmt"
	"strings"
	"unsafe"

	"apportion.dev/apportion/pkg/gpu/measure"
)

// The kernel's name and grid. It has several blocks so that it runs on several multiprocessors.
const (
	kernelName      = "mix"
	blocks          = 16
	threadsPerBlock = 64
	threads         = blocks * threadsPerBlock
	outputBytes     = threads * 4
)

// failure is the error of a call, nil if it succeeded.
func failure(call string, code C.CUresult) *measure.Error {
	if code == 0 {
		return nil
	}
	e := &measure.Error{Call: call, Code: measure.Code(code), Name: "unknown code", Text: "CUDA does not describe it"}
	var name, text *C.char
	if C.call_cuGetErrorName(code, &name) == 0 && C.call_cuGetErrorString(code, &text) == 0 {
		e.Name, e.Text = C.GoString(name), C.GoString(text)
	}
	return e
}

// start loads and initializes CUDA. The version is known even if that fails.
func start() (version string, err *measure.Error) {
	if message := C.loadCUDA(); message != nil {
		return "", &measure.Error{NotLoaded: true, Text: C.GoString(message)}
	}
	var number C.int
	if err := failure("cuDriverGetVersion", C.call_cuDriverGetVersion(&number)); err != nil {
		return "", err
	}
	return fmt.Sprintf("%d.%d", number/1000, number%1000/10), failure("cuInit", C.call_cuInit(0))
}

type device C.CUdevice

func devices() ([]device, *measure.Error) {
	var count C.int
	if err := failure("cuDeviceGetCount", C.call_cuDeviceGetCount(&count)); err != nil {
		return nil, err
	}
	if count <= 0 {
		return nil, failure("cuDeviceGetCount", C.CUresult(measure.NoDevice))
	}
	all := make([]device, count)
	for i := range all {
		if err := failure("cuDeviceGet", C.call_cuDeviceGet((*C.CUdevice)(&all[i]), C.int(i))); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (d device) attribute(which C.CUdevice_attribute) (int, *measure.Error) {
	var value C.int
	code := C.call_cuDeviceGetAttribute(&value, which, C.CUdevice(d))
	return int(value), failure("cuDeviceGetAttribute", code)
}

func (d device) describe() (measure.Device, *measure.Error) {
	var uuid C.CUuuid
	if err := failure("cuDeviceGetUuid", C.call_cuDeviceGetUuid_v2(&uuid, C.CUdevice(d))); err != nil {
		return measure.Device{}, err
	}
	var name [256]C.char
	if err := failure("cuDeviceGetName", C.call_cuDeviceGetName(&name[0], C.int(len(name)-1), C.CUdevice(d))); err != nil {
		return measure.Device{}, err
	}
	var total C.size_t
	if err := failure("cuDeviceTotalMem", C.call_cuDeviceTotalMem_v2(&total, C.CUdevice(d))); err != nil {
		return measure.Device{}, err
	}
	multiprocessors, err := d.attribute(C.CU_DEVICE_ATTRIBUTE_MULTIPROCESSOR_COUNT)
	b := C.GoBytes(unsafe.Pointer(&uuid), C.sizeof_CUuuid)
	return measure.Device{
		UUID: fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:]),
		Name: C.GoString(&name[0]), Multiprocessors: multiprocessors, MemoryBytes: uint64(total),
	}, err
}

// enter makes the device's primary context, which programs on CUDA's runtime use too, that of
// this thread.
func (d device) enter() *measure.Error {
	var context C.CUcontext
	if err := failure("cuDevicePrimaryCtxRetain", C.call_cuDevicePrimaryCtxRetain(&context, C.CUdevice(d))); err != nil {
		return err
	}
	return failure("cuCtxSetCurrent", C.call_cuCtxSetCurrent(context))
}

// leave destroys the context with all its memory.
func (d device) leave() *measure.Error {
	return failure("cuDevicePrimaryCtxRelease", C.call_cuDevicePrimaryCtxRelease_v2(C.CUdevice(d)))
}

// describeContext measures the context that was entered.
//
// An MPS client sees its percentage in the device's count of multiprocessors (Google's guide to
// MPS on GKE: 18 at 33% of an L4). A limit of a single context is its execution affinity instead
// (cuda.h), which other contexts may lack. CU_DEVICE_ATTRIBUTE_MPS_ENABLED came with CUDA 12.3.
func (d device) describeContext() (*measure.Context, *measure.Error) {
	multiprocessors, err := d.attribute(C.CU_DEVICE_ATTRIBUTE_MULTIPROCESSOR_COUNT)
	if err != nil {
		return nil, err
	}
	var affinity C.CUexecAffinityParam
	if code := C.call_cuCtxGetExecAffinity(&affinity, C.CU_EXEC_AFFINITY_TYPE_SM_COUNT); code == 0 && affinity.multiprocessors > 0 {
		multiprocessors = min(multiprocessors, int(affinity.multiprocessors))
	}
	var free, total C.size_t
	if err := failure("cuMemGetInfo", C.call_cuMemGetInfo_v2(&free, &total)); err != nil {
		return nil, err
	}
	c := &measure.Context{Multiprocessors: multiprocessors, FreeBytes: uint64(free), TotalBytes: uint64(total)}
	if enabled, unknown := d.attribute(C.CU_DEVICE_ATTRIBUTE_MPS_ENABLED); unknown == nil {
		c.MPS = new(enabled != 0)
	}
	return c, nil
}

func allocate(bytes uint64) (C.CUdeviceptr, *measure.Error) {
	var address C.CUdeviceptr
	code := C.call_cuMemAlloc_v2(&address, C.size_t(bytes))
	return address, failure("cuMemAlloc", code)
}

func freeBytes() (uint64, *measure.Error) {
	var free, total C.size_t
	code := C.call_cuMemGetInfo_v2(&free, &total)
	return uint64(free), failure("cuMemGetInfo", code)
}

// allocateAndFree makes 200 allocations, and then frees them. They take 417 MiB, and are both smaller and
// larger than the blocks of 2 MiB into which CUDA packs small ones.
func allocateAndFree() *measure.Error {
	addresses := make([]C.CUdeviceptr, 200)
	for i := range addresses {
		var err *measure.Error
		if addresses[i], err = allocate(uint64(i%16+1) << 18); err != nil {
			return err
		}
	}

	for _, address := range addresses {
		if err := failure("cuMemFree", C.call_cuMemFree_v2(address)); err != nil {
			return err
		}
	}
	return nil
}

// kernel is [PTX], loaded into the context, with the memory that it writes to.
type kernel struct {
	function C.CUfunction
	output   C.CUdeviceptr
}

func loadKernel() (k kernel, err *measure.Error) {
	source, name := C.CString(PTX), C.CString(kernelName)
	defer C.free(unsafe.Pointer(source))
	defer C.free(unsafe.Pointer(name))
	var module C.CUmodule
	var log [4096]C.char
	if err := failure("cuModuleLoadDataEx", C.compilePTX(&module, source, &log[0], C.size_t(len(log)-1))); err != nil {
		err.Log = strings.TrimSpace(C.GoString(&log[0]))
		return k, err
	}
	if err := failure("cuModuleGetFunction", C.call_cuModuleGetFunction(&k.function, module, name)); err != nil {
		return k, err
	}
	k.output, err = allocate(outputBytes)
	return k, err
}

// run runs the kernel to its end.
func (k kernel) run(input uint32) *measure.Error {
	if err := failure("cuLaunchKernel", C.launchKernel(k.function, blocks, threadsPerBlock, k.output, C.uint(input))); err != nil {
		return err
	}
	return failure("cuCtxSynchronize", C.call_cuCtxSynchronize())
}

// numbers are those that the last run stored.
func (k kernel) numbers() ([]uint32, *measure.Error) {
	numbers := make([]uint32, threads)
	return numbers, failure("cuMemcpyDtoH", C.call_cuMemcpyDtoH_v2(unsafe.Pointer(&numbers[0]), k.output, outputBytes))
}
