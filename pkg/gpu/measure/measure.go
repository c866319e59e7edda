// Package measure has what a pod of "apportion check" measured with CUDA, which
// "apportion check-pod" prints as one line of JSON. It knows neither CUDA's library nor a
// cluster.
package measure

import "fmt"

// Report is what a pod measured. The measurements are taken in the order of the fields, on the
// first device; those after an Error are absent.
type Report struct {
	// CUDAVersion is the newest version of CUDA that the NVIDIA driver supports: "12.4".
	CUDAVersion string `json:"cudaVersion,omitempty"`
	// Devices are all that CUDA shows, in its order.
	Devices []Device `json:"devices,omitempty"`
	Context *Context `json:"context,omitempty"`
	Kernel  *Kernel  `json:"kernel,omitempty"`
	Free    *Free    `json:"free,omitempty"`
	// Allocations are in the order in which they were asked for. Each that succeeded is kept
	// while the next is tried.
	Allocations []Allocation `json:"allocations,omitempty"`
	// DeviceNodes are measured instead of all that, if a directory of them was named.
	DeviceNodes []DeviceNode `json:"deviceNodes,omitzero"`
	// Error is what ended the measurements early. A refused allocation does not.
	Error *Error `json:"error,omitempty"`
}

// DeviceNode is a character device of the container.
type DeviceNode struct {
	Path string `json:"path"`
	// Error says why it could not be opened. NoDriver is true if no kernel driver has its numbers.
	Error    string `json:"error,omitempty"`
	NoDriver bool   `json:"noDriver,omitempty"`
}

// Device is a GPU or a MIG device.
type Device struct {
	// UUID has no prefix: CUDA does not say whether NVML writes "GPU-" or "MIG-" before it. A
	// MIG device has its own.
	UUID string `json:"uuid"`
	Name string `json:"name"`
	// Multiprocessors are counted before there is a context. An MPS client may see only its
	// part here already: see [Context].
	Multiprocessors int `json:"multiprocessors"`
	// MemoryBytes is cuDeviceTotalMem. On a GPU that is less than NVML's total, by what the NVIDIA
	// driver reserves.
	MemoryBytes uint64 `json:"memoryBytes"`
}

// Is says whether this is the device that has a UUID in NVML.
func (d Device) Is(uuid string) bool { return uuid == "GPU-"+d.UUID || uuid == "MIG-"+d.UUID }

// Context is what the process may use of its device.
type Context struct {
	// Multiprocessors is the smaller of the device's count, read with the context current, and
	// the context's execution affinity, if it has one. An MPS client has its percentage of
	// the device's, rounded down to what the hardware can divide.
	Multiprocessors int `json:"multiprocessors"`
	// MPS says whether the process is a client of an MPS server. It is nil if the NVIDIA driver
	// is too old to tell.
	MPS *bool `json:"mps,omitempty"`
	// FreeBytes and TotalBytes are cuMemGetInfo before the kernel and the allocations. The
	// context itself takes memory, some hundred MiB on real GPUs.
	FreeBytes  uint64 `json:"freeBytes"`
	TotalBytes uint64 `json:"totalBytes"`
}

// Kernel is the outcome of a kernel in which each thread computes one number.
type Kernel struct {
	Threads int `json:"threads"`
	// Wrong counts the threads whose number differs from the one that the CPU computed.
	Wrong int `json:"wrong"`
	// Result is the sum of the GPU's numbers, Expected that of the CPU's.
	Result   uint64 `json:"result"`
	Expected uint64 `json:"expected"`
}

// Correct says whether the kernel ran and every thread computed the right number.
func (k *Kernel) Correct() bool {
	return k != nil && k.Threads > 0 && k.Wrong == 0 && k.Result == k.Expected
}

// Free has the free bytes of cuMemGetInfo before and after many allocations that were freed again, and
// last of all, with the report's Allocations.
type Free struct {
	Before uint64 `json:"before"`
	After  uint64 `json:"after"`
	Last   uint64 `json:"last"`
}

// Allocation is one call of cuMemAlloc.
type Allocation struct {
	Bytes uint64 `json:"bytes"`
	// Error is nil if it succeeded.
	Error *Error `json:"error,omitempty"`
}

// Code is a CUresult.
type Code int

// The codes that have advice of their own, with their numbers in cuda.h.
const (
	OutOfMemory          Code = 2
	StubLibrary          Code = 34
	DeviceUnavailable    Code = 46
	NoDevice             Code = 100
	JITCompilerNotFound  Code = 221
	SystemNotReady       Code = 802
	SystemDriverMismatch Code = 803
	MPSConnectionFailed  Code = 805
	MPSRPCFailure        Code = 806
	MPSServerNotReady    Code = 807
	Unknown              Code = 999
)

// Error is a call of CUDA that failed, or a library that could not be loaded.
type Error struct {
	// NotLoaded is true if libcuda.so.1 or one of its functions is missing. Then only Text is
	// set, to the loader's message.
	NotLoaded bool `json:"notLoaded,omitempty"`
	// Call is the function: "cuInit".
	Call string `json:"call,omitempty"`
	Code Code   `json:"code,omitempty"`
	// Name and Text are CUDA's for the code: "CUDA_ERROR_NO_DEVICE", "no CUDA-capable device
	// is detected".
	Name string `json:"name,omitempty"`
	Text string `json:"text,omitempty"`
	// Log is what the compiler said, if the kernel did not compile.
	Log string `json:"log,omitempty"`
}

func (e *Error) Error() string {
	if e.NotLoaded {
		return "libcuda.so.1 could not be loaded: " + e.Text
	}
	text := fmt.Sprintf("%s: %s (%d): %s", e.Call, e.Name, e.Code, e.Text)
	if e.Log != "" {
		text += ": " + e.Log
	}
	return text
}
