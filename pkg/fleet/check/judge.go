package check

import (
	"fmt"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/measure"
	"apportion.dev/apportion/pkg/util/display"
)

const reportIt = "report it as a bug"

// judgeCUDA is what all rows ask of CUDA: it starts, shows one device, and computes correctly on it.
func judgeCUDA(n *node, r *measure.Report) (_ Row, ok bool) {
	switch {
	case r.Error != nil:
		return failed(cudaAdvice(n, r.Error), "%v", r.Error), false
	case len(r.Devices) != 1:
		return failed("a pod must see only the device of its claim; if the container runtime adds no others, "+reportIt,
			"the pod sees %d devices and has a claim for one", len(r.Devices)), false
	case r.Context == nil || r.Kernel == nil:
		return failed("use the CLI of the release that is installed", "the pod's report is incomplete"), false
	case !r.Kernel.Correct():
		return failed(`look for Xid errors with "apportion health" on the node; if there are none, `+reportIt,
			"%d of the kernel's %d threads computed a wrong number", r.Kernel.Wrong, r.Kernel.Threads), false
	}
	return Row{}, true
}

func cudaAdvice(n *node, e *measure.Error) string {
	if e.NotLoaded {
		return "install the NVIDIA driver's CUDA library on the node; if it is there, check that the container runtime has CDI enabled"
	}
	switch e.Code {
	case measure.StubLibrary:
		return "the driver root has the CUDA toolkit's stub in place of the NVIDIA driver's libcuda.so.1"
	case measure.NoDevice:
		return "check that the container runtime has CDI enabled, and that all users may open /dev/nvidia* on the node"
	case measure.DeviceUnavailable:
		return `look for a process outside Kubernetes, and at the compute mode, with "nvidia-smi" on the node`
	case measure.JITCompilerNotFound:
		return "install the NVIDIA driver's libnvidia-ptxjitcompiler on the node"
	case measure.SystemNotReady:
		return "start nvidia-fabricmanager on the node: GPUs behind NVSwitches need it"
	case measure.SystemDriverMismatch:
		return "the NVIDIA driver's kernel module and libraries have different versions: reboot the node"
	case measure.MPSConnectionFailed, measure.MPSRPCFailure, measure.MPSServerNotReady:
		return mpsAdvice(n)
	case measure.Unknown:
		return "check on the node that the module nvidia-uvm is loaded and /dev/nvidia-uvm exists, and " + n.doctor()
	}
	return n.doctor() + "; if the node is ready, " + reportIt
}

func mpsAdvice(n *node) string { return "read the log of MPS: " + logs(n.plugin, mpsContainer) }

func judgeWhole(n *node, d device, r *measure.Report) Row {
	if row, ok := judgeCUDA(n, r); !ok {
		return row
	}
	seen := r.Devices[0]
	if !seen.Is(d.gpuUUID()) {
		return failed(reportIt, "the pod sees GPU-%s and has a claim for %s", seen.UUID, d.gpuUUID())
	}
	return passed("CUDA %s sees only its %s; the kernel's %d results are right", r.CUDAVersion, seen.Name, r.Kernel.Threads)
}

// leastMemoryPercent is how much of a partition's published memory CUDA must show. On an A100 the
// two are known to be equal; newer GPUs may reserve a little.
const leastMemoryPercent = 95

func judgePartition(n *node, d device, r *measure.Report) Row {
	if row, ok := judgeCUDA(n, r); !ok {
		return row
	}
	seen, multiprocessors := r.Devices[0], d.amount(devicemodel.CapacityMultiprocessors)
	measured := fmt.Sprintf("%s has %d of %d published multiprocessors and %s of %s",
		d.name.Profile, seen.Multiprocessors, multiprocessors, display.MiB(seen.MemoryBytes), display.MiB(d.memory()))
	if int64(seen.Multiprocessors) != multiprocessors || seen.MemoryBytes*100 < d.memory()*leastMemoryPercent {
		return failed(`the partition does not match its published capacity; `+reportIt+`, with the output of "nvidia-smi mig -lgip"`, "%s", measured)
	}
	return passed("%s", measured)
}

func judgeShare(n *node, d device, r *measure.Report) Row {
	if row, ok := judgeCUDA(n, r); !ok {
		return row
	}
	share, _, _ := shareSizes(d)
	fault, text := r.CheckLimit(share)
	if !d.limited() && fault != measure.NotTried {
		if err := r.CheckLibrary(share); err != nil {
			return failed(n.doctor()+"; if the node is ready, "+reportIt, "under the memory library, %v", err)
		}
		text = "under the memory library, " + text
	}

	switch fault {
	case measure.NotTried:
		return failed("use the CLI of the release that is installed", "%s", text)
	case measure.RefusedWithin:
		return failed(`look for a process outside Kubernetes with "nvidia-smi" on the node; if there is none, `+reportIt, "%s", text)
	case measure.NotEnforced:
		return failed("shares on this node can take each other's memory, so do not rely on their limits; "+reportIt, "%s", text)
	case measure.OtherFailure:
		return failed(cudaAdvice(n, r.Allocations[1].Error), "%s", text)
	}
	return passed("%s", text)
}

// mpsRounding is by how many multiprocessors a client may have less than its percentage: MPS rounds
// down to what the hardware can divide, which is at most a group of 8.
const mpsRounding = 8

// judgeMPS takes the multiprocessors that a pod with the whole GPU has.
func judgeMPS(n *node, all int, r *measure.Report) Row {
	if row, ok := judgeCUDA(n, r); !ok {
		return row
	}
	seen, most := r.Context.Multiprocessors, (all*mpsPercent+99)/100
	measured := fmt.Sprintf("a client with %d%% has %d of %d multiprocessors", mpsPercent, seen, all)
	switch {
	case r.Context.MPS != nil && !*r.Context.MPS:
		return failed(mpsAdvice(n), "the pod runs without MPS, on %d of %d multiprocessors", seen, all)
	case seen > most+most%2 || seen < max(1, most-mpsRounding): // Multiprocessors come in pairs.
		return failed(mpsAdvice(n), "%s", measured)
	}
	return passed("%s", measured)
}
