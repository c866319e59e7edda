//go:build linux && cgo

package inventory

import (
	"slices"
	"time"
)

// confirmingFailures must follow each other until a GPU is no longer [GPU.Retrying].
const confirmingFailures = 3

// gpuPlace tells GPUs apart that may never have told their UUID. The index counts only without an address.
type gpuPlace struct {
	address string
	index   int
}

func placeOf(gpu GPU) gpuPlace {
	if gpu.PCIBusID != "" {
		return gpuPlace{address: gpu.PCIBusID}
	}
	return gpuPlace{index: gpu.Index}
}

// failures are those of one GPU in a row that have counted.
type failures struct {
	count int
	// last is when the last one was seen.
	last time.Time
}

// with adds a failure that NVML has got between two times, if that is a poll after the last one. A failure
// that NVML repeats from its memory proves nothing, and neither do readings that follow each other at once.
func (f failures) with(earliest, seen time.Time, poll time.Duration) failures {
	const jitter = 10
	if f.count > 0 && earliest.Sub(f.last) < poll-poll/jitter {
		return f
	}
	return failures{count: f.count + 1, last: seen}
}

// countFailures sets [GPU.Retrying], [Node.Unlisted] and [Node.LeftOut], and notes whether a reopening
// may help. readAt has the end of each GPU's reading, by index.
func (n *NVML) countFailures(node *Node, readAt []time.Time, doubtful bool) {
	counted := map[gpuPlace]failures{}
	retrying := func(gpu GPU, earliest, seen time.Time) bool {
		place := placeOf(gpu)
		counted[place] = n.failures[place].with(earliest, seen, n.poll)
		return counted[place].count < confirmingFailures
	}

	n.doubtful = doubtful
	for i := range node.GPUs {
		gpu := &node.GPUs[i]
		if !gpu.Unconfirmed || gpu.NotAnswering {
			continue
		}

		// NVML asks silent firmware at each reading, so a reopening would only cost events.
		earliest := readAt[gpu.Index]
		if gpu.Problem != problemSilent {
			earliest = n.openedAt
			n.doubtful = true
		}
		// A GPU that only lacks its UUID is marked as retrying already, and never becomes lost.
		gpu.Retrying = gpu.Retrying || retrying(*gpu, earliest, readAt[gpu.Index])
	}

	if len(node.GPUs) < len(n.bound) {
		// A GPU that hangs may be any of those that were not recognized, so it has not failed.
		earliest := n.openedAt
		if slices.ContainsFunc(node.GPUs, func(gpu GPU) bool { return gpu.NotAnswering }) {
			earliest = time.Time{}
		}

		for _, gpu := range n.unaccounted(node.GPUs) {
			if retrying(gpu, earliest, time.Now()) {
				node.Unlisted = append(node.Unlisted, gpu.PCIBusID)
			} else {
				node.LeftOut = append(node.LeftOut, gpu.PCIBusID)
			}
			// A container can hide GPUs from NVML for good, so only those that it has listed before are tried further.
			n.doubtful = n.doubtful || gpu.UUID != "" || len(node.Unlisted) > 0
		}
	}
	n.failures = counted
}
