// Command libnvidia-ml is NVML for GPUs that do not exist: a C shared library with
// every function of NVML's header, over the machine of package fakegpu.
//
//	go build -buildmode=c-shared -ldflags '-extldflags -Wl,-soname,libnvidia-ml.so.1'
//
// A program that loads it reaches fake hardware as it would reach real hardware. Calls
// that the machine does not model are not supported, and never end the program. It
// is also the code of the fake libcuda.
//
// It has no C of its own: go would write a header for it, and to that end compile the C of
// all packages at every build.
package main

import (
	"runtime"

	_ "apportion.dev/apportion/pkg/fake/clibrary"
)

// While it has a processor to spare, Go's runtime polls for 10 ms after each call before it takes
// back the caller's. That was a third of what the library cost a program.
func init() { runtime.GOMAXPROCS(1) }

func main() {}
