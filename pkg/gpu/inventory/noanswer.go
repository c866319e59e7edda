//go:build linux && cgo

package inventory

import (
	"slices"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// NoAnswer is the code of a read that the kubelet plugin or the exporter has stopped waiting for. It
// says nothing about what was asked. NVML itself never returns it.
const NoAnswer nvml.Return = -1

const problemNoAnswer = "the NVIDIA driver does not answer for the GPU"

// notAnswering is all that a reading says about a GPU that hangs. What it has read before the hang is
// incomplete, so it is left to [NVML.recall] to fill in the last facts.
func notAnswering(gpu GPU) GPU {
	return GPU{Index: gpu.Index, PCIBusID: gpu.PCIBusID, Problem: problemNoAnswer, Unconfirmed: true, NotAnswering: true}
}

// unanswered is the node as it was last read, while all of NVML hangs.
func (n *NVML) unanswered() Node {
	if len(n.last.GPUs) == 0 {
		return Node{GPUs: []GPU{}, Changing: "the NVIDIA driver does not answer; check nvidia-smi on the node"}
	}

	node := n.withXIDs(n.last)
	for i, gpu := range node.GPUs {
		node.GPUs[i] = gpu.WithProblemOf(notAnswering(gpu))
	}
	return node
}

// atLastIndex identifies a GPU that hangs among the missing ones. NVML keeps its indexes while it is
// open, and the call that hangs keeps it open.
func atLastIndex(gpu GPU, missing []GPU) GPU {
	if i := slices.IndexFunc(missing, func(before GPU) bool { return before.UUID != "" && before.Index == gpu.Index }); i >= 0 {
		return missing[i].WithProblemOf(gpu)
	}
	return gpu
}
