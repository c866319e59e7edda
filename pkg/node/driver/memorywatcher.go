package driver

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/gpunode"
	"apportion.dev/apportion/pkg/protocol/nodeproblem"
	"apportion.dev/apportion/pkg/util/display"
)

const (
	// memoryInterval is the time between two looks at free GPUs. It is longer than a process needs to end.
	memoryInterval = 10 * time.Second
	// desktopBytes is what a display server and its windows may use without an alarm.
	desktopBytes = 2 << 30
)

// memoryWatcher finds the free GPUs of which processes without a claim hold much memory. Each pod that
// got one would fail, and so would its replacement. It runs on a goroutine of its own.
type memoryWatcher struct {
	view    *current.View
	records claimRecords
	// deviceMemory and processMemory are those of [Providers].
	deviceMemory  func(uuid string) (used, usable uint64, _ error)
	processMemory func(uuid string) (map[int]uint64, error)
	warn          func(reason, format string, args ...any)
	metrics       *Metrics
	// reorder has the order of devices follow.
	reorder func()

	// suspects has the memory of each process that the last look found without a claim, by device name.
	suspects map[string]map[int]uint64
	occupied atomic.Pointer[map[string]uint64]
}

// latest returns the bytes that are held without a claim, by device name. Any goroutine may call it.
func (w *memoryWatcher) latest() map[string]uint64 { return ptr.Deref(w.occupied.Load(), nil) }

func (w *memoryWatcher) run(ctx context.Context) {
	if w.processMemory != nil {
		wait.UntilWithContext(ctx, func(context.Context) { w.look() }, memoryInterval)
	}
}

func (w *memoryWatcher) look() {
	claimed := w.records.usedGPUs()
	if claimed == nil {
		return // Whoever needs the records for a pod reports that they cannot be read.
	}

	before := w.latest()
	suspects := map[string]map[int]uint64{}
	occupied := map[string]uint64{}
	for _, device := range w.view.Load().Model.Devices {
		// A GPU with a taint takes no pods, and may be the device plugin's.
		name := device.API.Name
		if device.Name.IsPartition() || device.Withheld || len(device.API.Taints) > 0 {
			continue
		}
		// A verdict outlasts the pod that fails on the GPU, because its replacement comes at once.
		if claimed[device.GPUUUID] && before[name] == 0 {
			continue
		}

		// Only processes that two looks have seen count, and never one that began beside a claim.
		processes, tolerated := w.read(device)
		lasting := maps.Clone(processes)
		maps.DeleteFunc(lasting, func(pid int, _ uint64) bool { return w.suspects[name][pid] == 0 })
		suspects[name] = processes
		if claimed[device.GPUUUID] {
			suspects[name] = lasting
		}

		var bytes uint64
		for _, used := range lasting {
			bytes += used
		}
		if bytes > tolerated {
			occupied[name] = bytes
		}
	}

	w.suspects = suspects
	w.occupied.Store(&occupied)
	w.report(before, occupied)
}

// read returns the processes of a GPU that has more than the tolerated bytes in use. What NVML does not
// say raises no alarm. The lists of processes cost more ioctls than the sum, so they are read last.
func (w *memoryWatcher) read(device devicemodel.Device) (processes map[int]uint64, tolerated uint64) {
	used, usable, err := w.deviceMemory(device.GPUUUID)
	tolerated = max(desktopBytes, usable/10)
	if err != nil || used <= tolerated {
		return nil, tolerated
	}

	processes, err = w.processMemory(device.GPUUUID)
	if err != nil {
		return nil, tolerated
	}
	return processes, tolerated
}

func (w *memoryWatcher) report(before, now map[string]uint64) {
	for name := range before {
		if now[name] == 0 {
			w.metrics.unclaimedMemory.DeleteLabelValues(name)
			w.reorder()
		}
	}

	for name, bytes := range now {
		w.metrics.unclaimedMemory.WithLabelValues(name).Set(float64(bytes))
		if before[name] == 0 {
			w.warn(string(fleet.MemoryWithoutClaim), "Processes without a claim hold %s of device %s, so new pods get it last; %s",
				display.MiB(bytes), name, nodeproblem.Remedy(fleet.MemoryWithoutClaim))
			w.reorder()
		}
	}
}

// problem names no amount, so that the GPUNode is not written whenever that changes.
func (w *memoryWatcher) problem() gpunode.Problem {
	names := slices.Sorted(maps.Keys(w.latest()))
	if len(names) == 0 {
		return gpunode.Problem{}
	}
	return gpunode.Problem{Reason: fleet.MemoryWithoutClaim, Message: fmt.Sprintf("processes without a claim hold much memory of %s, so pods can run out of memory there; %s",
		strings.Join(names, ", "), nodeproblem.Remedy(fleet.MemoryWithoutClaim))}
}
