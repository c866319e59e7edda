package gpumetrics

import (
	"slices"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nvmlcalls"
)

// noInstance is NVML's number for "no MIG instance".
const noInstance = ^uint32(0)

// samplingPeriod is the longest period over which NVML samples utilization (nvmlUtilization_t):
// for that long there may be no new sample of a busy process.
const samplingPeriod = time.Second

// running lists the processes on a handle. It is not ok if they or their memory are not known.
func (r *reading) running(dev nvml.Device) ([]inventory.RunningProcess, bool) {
	if r.lost {
		return nil, false
	}
	processes, ret := r.reader.symbols.RunningProcesses(dev)
	return processes, r.ok("processes", ret)
}

// processes are those of a GPU that is not in MIG mode.
func (r *reading) processes() []Process {
	running, ok := r.running(r.dev)
	if !ok {
		return nil
	}
	busy := map[uint32]float64(nil)
	if len(running) > 0 {
		busy = r.processesBusy()
	}
	processes := make([]Process, 0, len(running))
	for _, p := range running {
		process := Process{PID: int(p.PID), UsedBytes: p.UsedBytes}
		if busy != nil {
			// A process that is not in NVML's answer did nothing.
			util := busy[p.PID]
			process.SMUtil = &util
		}
		processes = append(processes, process)
	}
	r.markMPS(processes)
	return processes
}

// instanceProcesses are those of a partition. The GPU's lists have them, if they can be
// read.
func (r *reading) instanceProcesses(ofGPU []inventory.RunningProcess, listed bool) []Process {
	id := uint32(r.instance.ID)
	running := ofGPU
	if !listed {
		var ok bool
		if running, ok = r.running(r.dev); !ok {
			return nil
		}
	}
	processes := []Process{}
	for _, p := range running {
		if p.GPUInstance == id || !listed && p.GPUInstance == noInstance {
			processes = append(processes, Process{PID: int(p.PID), UsedBytes: p.UsedBytes})
		}
	}
	return processes
}

// processUtilization is what is remembered about the utilization of a GPU's processes.
type processUtilization struct {
	// lastSeen is the time of the latest sample, in NVML's microseconds.
	lastSeen uint64
	// busy are the latest values by PID, 0 to 1, at a time.
	busy map[uint32]float64
	at   time.Time
	// read is when NVML was last asked.
	read time.Time
}

// follow shifts lastSeen if the wall clock, which NVML uses, was adjusted: after a step back
// there would seem to be nothing new.
func (p *processUtilization) follow(now time.Time) {
	step := now.Round(0).Sub(p.read.Round(0)) - now.Sub(p.read)
	if !p.read.IsZero() && step.Abs() >= samplingPeriod {
		p.lastSeen = uint64(max(int64(p.lastSeen)+step.Microseconds(), 0))
	}
	p.read = now
}

// processesBusy is how busy the processes kept the GPU by PID, 0 to 1, nil if it was
// not measured.
func (r *reading) processesBusy() map[uint32]float64 {
	if r.lost || !r.reader.symbols.Has(symbolProcessUtilization) {
		return nil
	}
	p := &r.state.processes
	p.follow(r.now)
	samples, ret := nvmlcalls.ProcessSamples(r.dev, p.lastSeen)
	switch {
	case ret == nvml.ERROR_NOT_FOUND, ret == nvml.ERROR_INSUFFICIENT_SIZE && len(samples) == 0:
		samples = nil
	case !r.ok("utilization of processes", ret):
		p.busy = nil
		return nil
	}
	samples = slices.DeleteFunc(samples, func(s nvml.ProcessUtilizationSample) bool {
		// Entries that NVML did not fill have no PID, or random values.
		return s.Pid == 0 || s.SmUtil > 100 || s.TimeStamp <= p.lastSeen
	})
	if elapsed := r.now.Sub(p.at); len(samples) == 0 && p.busy != nil && elapsed >= 0 && elapsed < samplingPeriod {
		return p.busy
	}
	p.busy, p.at = means(samples), r.now
	for _, s := range samples {
		p.lastSeen = max(p.lastSeen, s.TimeStamp)
	}
	return p.busy
}

const symbolProcessUtilization = "nvmlDeviceGetProcessUtilization"

// means are the mean utilizations of processes, 0 to 1.
func means(samples []nvml.ProcessUtilizationSample) map[uint32]float64 {
	sums, counts := map[uint32]float64{}, map[uint32]float64{}
	for _, s := range samples {
		sums[s.Pid] += float64(s.SmUtil) / percent
		counts[s.Pid]++
	}
	for pid := range sums {
		sums[pid] /= counts[pid]
	}
	return sums
}
