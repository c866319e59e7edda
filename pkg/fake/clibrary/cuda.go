package clibrary

// #include "library.h"
import "C"

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/fake/fakeroot"
)

// devVariable is the environment variable that names the directory of device nodes, if it is not /dev.
const devVariable = "APPORTION_FAKE_DEV"

// result is a CUresult that is not success.
type result int

func (r result) Error() string { return fmt.Sprintf("CUDA error %d", int(r)) }

// The numbers are those of cuda.h.
const (
	errInvalidValue        result = 1
	errOutOfMemory         result = 2
	errNotInitialized      result = 3
	errNoDevice            result = 100
	errInvalidDevice       result = 101
	errInvalidContext      result = 201
	errInvalidPTX          result = 218
	errUnsupportedAffinity result = 224
	errInvalidHandle       result = 400
	errNotFound            result = 500
	errIllegalAddress      result = 700
	errDriverMismatch      result = 803
	errMPSConnection       result = 805
	errMPSMaxClients       result = 808
	errUnknown             result = 999

	attributeMultiprocessors = 16
	attributeMPSEnabled      = 133
	// mpsEnabledSince is the version of CUDA whose header first has that attribute.
	mpsEnabledSince = 12030
)

// cuda is the state of CUDA in this process. It has devices once cuInit has succeeded.
var cuda struct {
	sync.Mutex
	machine *fakegpu.Machine
	version int
	// mps is nil unless the process is an MPS client.
	mps     *mpsClient
	devices []*cudaDevice
}

type cudaDevice struct {
	fakegpu.CUDADevice
	// primary is nil while nobody has retained it.
	primary *cudaContext
}

// answer runs a function of CUDA, one at a time. What CUDA's codes cannot say, such as that the
// fake machine is out of reach, goes to stderr.
func answer(call func() error) (code C.int) {
	cuda.Lock()
	defer cuda.Unlock()
	defer func() {
		// A fault of the fake must not end somebody else's program.
		if fault := recover(); fault != nil {
			fmt.Fprintln(os.Stderr, "fake libcuda:", fault)
			code = C.int(errUnknown)
		}
	}()
	err := call()
	if err == nil {
		return 0
	}
	r, isResult := errors.AsType[result](err)
	if !isResult || errors.Unwrap(err) != nil {
		fmt.Fprintln(os.Stderr, "fake libcuda:", err)
	}
	return C.int(cmp.Or(r, errUnknown))
}

// initialized is [answer] for the functions that need cuInit.
func initialized(call func() error) C.int {
	return answer(func() error {
		if cuda.devices == nil {
			return errNotInitialized
		}
		return call()
	})
}

// onDevice is [initialized] for the functions of a device.
func onDevice(number C.int, call func(*cudaDevice) error) C.int {
	return initialized(func() error {
		if number < 0 || int(number) >= len(cuda.devices) {
			return errInvalidDevice
		}
		return call(cuda.devices[number])
	})
}

// give stores a result for the caller.
func give[T any](to *T, value T) error {
	if to == nil {
		return errInvalidValue
	}
	*to = value
	return nil
}

// giveText stores as much of a text as fits, with a zero byte.
func giveText(to *C.char, size int, text string) error {
	if to == nil || size <= 0 {
		return errInvalidValue
	}
	buffer := unsafe.Slice((*byte)(unsafe.Pointer(to)), size)
	buffer[copy(buffer[:size-1], text)] = 0
	return nil
}

//export cuDriverGetVersion
func cuDriverGetVersion(to *C.int) C.int {
	return answer(func() error { return give(to, C.int(fakeroot.CUDAVersion(version))) })
}

//export cuInit
func cuInit(flags C.uint) C.int {
	return answer(func() error {
		switch {
		case flags != 0:
			return errInvalidValue
		case cuda.devices != nil:
			return nil
		}
		return startCUDA(cmp.Or(os.Getenv(devVariable), "/dev"))
	})
}

// startCUDA finds the devices whose nodes are in a directory.
//
// Without /dev/nvidiactl, libcuda 535 to 555 find no device, and a dead MPS server comes before that:
// e2e/nvidia tests both. Without nvidia-uvm the error is unknown (llama.cpp issue 7218, ollama issue 8638).
func startCUDA(dev string) error {
	dir := machineDir(path)
	if dir == "" {
		return fmt.Errorf("no fake machine: mount its directory, writable, and name it in %s: %w", machineVariable, errNoDevice)
	}
	m, err := fakegpu.Open(dir)
	if err != nil {
		return err
	}
	mps, err := connectMPS(m)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dev, "nvidiactl")); err != nil {
		return errNoDevice
	}
	summary, err := m.Summary()
	switch {
	case err != nil:
		return err
	case summary.DriverVersion == "":
		return errNoDevice
	case summary.DriverVersion != version && strings.Contains(version, "."):
		return errDriverMismatch
	}
	if _, err := os.Stat(filepath.Join(dev, "nvidia-uvm")); err != nil {
		return errUnknown
	}
	found, err := m.CUDADevices(dev)
	if err != nil {
		return err
	}
	// Of the forms that this variable can have, only whole UUIDs are understood.
	if visible := os.Getenv("CUDA_VISIBLE_DEVICES"); strings.HasPrefix(visible, "GPU-") || strings.HasPrefix(visible, "MIG-") {
		found = slices.DeleteFunc(found, func(d fakegpu.CUDADevice) bool { return !strings.Contains(visible, d.UUID) })
	}
	if len(found) == 0 {
		return errNoDevice
	}
	// With libcuda 550, one partition hides the other partitions and all whole GPUs.
	if i := slices.IndexFunc(found, func(d fakegpu.CUDADevice) bool { return strings.HasPrefix(d.UUID, "MIG-") }); i >= 0 {
		found = found[i : i+1]
	}
	cuda.machine, cuda.version, cuda.mps = m, summary.CUDAVersion, mps
	for _, d := range found {
		d.Multiprocessors = mps.multiprocessors(d.Multiprocessors)
		cuda.devices = append(cuda.devices, &cudaDevice{CUDADevice: d})
	}
	return nil
}

//export cuDeviceGetCount
func cuDeviceGetCount(to *C.int) C.int {
	return initialized(func() error { return give(to, C.int(len(cuda.devices))) })
}

//export cuDeviceGet
func cuDeviceGet(to *C.int, ordinal C.int) C.int {
	return onDevice(ordinal, func(*cudaDevice) error { return give(to, ordinal) })
}

// cuda.h: this version gives a MIG device its own UUID.
//
//export cuDeviceGetUuid_v2
func cuDeviceGetUuid_v2(to unsafe.Pointer, device C.int) C.int {
	return onDevice(device, func(d *cudaDevice) error {
		_, digits, _ := strings.Cut(d.UUID, "-")
		uuid, err := hex.DecodeString(strings.ReplaceAll(digits, "-", ""))
		if err != nil {
			return err
		}
		return give((*[16]byte)(to), [16]byte(uuid))
	})
}

//export cuDeviceGetName
func cuDeviceGetName(to *C.char, size, device C.int) C.int {
	return onDevice(device, func(d *cudaDevice) error { return giveText(to, int(size), d.Name) })
}

//export cuDeviceTotalMem_v2
func cuDeviceTotalMem_v2(to *C.size_t, device C.int) C.int {
	return onDevice(device, func(d *cudaDevice) error { return give(to, C.size_t(d.MemoryBytes)) })
}

//export cuDeviceGetAttribute
func cuDeviceGetAttribute(to *C.int, attribute, device C.int) C.int {
	return onDevice(device, func(d *cudaDevice) error {
		switch {
		case attribute == attributeMultiprocessors:
			return give(to, C.int(d.Multiprocessors))
		case attribute != attributeMPSEnabled || cuda.version < mpsEnabledSince:
			return errInvalidValue
		case cuda.mps != nil:
			return give(to, 1)
		}
		return give(to, 0)
	})
}
