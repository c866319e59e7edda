// Package clibrary has the functions of the C library libnvidia-ml, over the machine of
// package fakegpu.
//
// A C function for each prototype of NVML's header is generated; it hands its arguments to
// [fakeNVML]. Most functions have the shape of a method of go-nvml's interfaces, and are
// bound to it by its types (bind.go). The others are written by hand.
//
// The library also has the functions of CUDA's driver API that "apportion check-pod" calls
// (cuda*.go). A fake driver's libcuda has no code, and needs this library.
package clibrary

// #include "library.h"
import "C"

import (
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// function is one of NVML's.
type function struct {
	name string
	// params are the C types of its parameters.
	params []string
}

// handler does the work of a function.
type handler func(arguments) nvml.Return

// arguments are those of one call: the C array of the function.
type arguments struct{ first unsafe.Pointer }

func (a arguments) at(i int) unsafe.Pointer { return unsafe.Add(a.first, i*8) }

// number is a numeric argument; for a shorter type the remaining bits are 0.
func (a arguments) number(i int) uint64 { return *(*uint64)(a.at(i)) }

// pointer is an argument that is a pointer or a handle.
func (a arguments) pointer(i int) unsafe.Pointer { return *(*unsafe.Pointer)(a.at(i)) }

var (
	// bound are the handlers, by the functions' numbers.
	bound = sync.OnceValue(func() []handler {
		handlers := make([]handler, len(functions))
		for i, f := range functions {
			handlers[i] = bind(f)
		}
		return handlers
	})
	// machine is this library's, and library what answers for it, once it was found.
	machine *fakegpu.Machine
	library nvml.Interface
	// starting is held while the library is initialised or shut down.
	starting sync.Mutex
	// release releases the driver, which is held while there are users.
	release func() error
	// users counts the calls of nvmlInit without a matching nvmlShutdown.
	users atomic.Int64
	// path and version are those of this library's file when it was loaded: later it may
	// have been replaced. A file without a version works with every driver.
	path          = loadedFrom()
	_, version, _ = strings.Cut(filepath.Base(path), ".so.")
)

func loadedFrom() string {
	path := C.GoString(C.libraryPath())
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}

//export fakeNVML
func fakeNVML(number C.int, args unsafe.Pointer) (code C.int) {
	defer func() {
		// A fault of the fake must not end somebody else's program.
		if recover() != nil {
			code = C.int(nvml.ERROR_UNKNOWN)
		}
	}()
	f := functions[number]
	if users.Load() == 0 && !starts[f.name] {
		return C.int(nvml.ERROR_UNINITIALIZED)
	}
	return C.int(bound()[number](arguments{args}))
}

// starts are the functions that can be called before the library is initialised.
var starts = map[string]bool{"nvmlInit": true, "nvmlInit_v2": true, "nvmlInitWithFlags": true}

func initialise(arguments) nvml.Return { return initWithFlags(0) }

// initWithFlags finds the machine on the first call, and holds its driver.
func initWithFlags(flags uint32) nvml.Return {
	starting.Lock()
	defer starting.Unlock()
	if library == nil {
		var err error
		if machine, err = fakegpu.Open(machineDir(path)); err != nil {
			return nvml.ERROR_DRIVER_NOT_LOADED
		}
		library = machine.NVML()
	}
	ret := library.InitWithFlags(flags)
	if ret == nvml.SUCCESS && users.Load() == 0 {
		if ret = start(); ret != nvml.SUCCESS {
			library.Shutdown()
		}
	}
	if ret == nvml.SUCCESS {
		users.Add(1)
	}
	return ret
}

// start holds the driver, which must be this library's.
func start() (ret nvml.Return) {
	var err error
	if release, err = machine.HoldDriver(); err != nil {
		return nvml.ERROR_UNKNOWN
	}
	driver, ret := library.SystemGetDriverVersion()
	if ret == nvml.SUCCESS && version != driver && strings.Contains(version, ".") {
		ret = nvml.ERROR_LIB_RM_VERSION_MISMATCH
	}
	if ret != nvml.SUCCESS && release() != nil {
		return nvml.ERROR_UNKNOWN
	}
	return ret
}

func shutdown(arguments) nvml.Return {
	starting.Lock()
	defer starting.Unlock()
	ret := library.Shutdown()
	if ret == nvml.SUCCESS && users.Add(-1) == 0 && release() != nil {
		return nvml.ERROR_UNKNOWN
	}
	return ret
}
