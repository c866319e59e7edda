package host

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// isVisible respects how batch systems and the users of a shared server divide its GPUs.
func (h *Host) isVisible(node inventory.Node, gpu inventory.GPU) (bool, error) {
	value, set := os.LookupEnv("CUDA_VISIBLE_DEVICES")
	if !set || len(h.Indexes) > 0 {
		return true, nil
	}

	named := map[int]bool{}
	byNumber := false
	for entry := range strings.SplitSeq(value, ",") {
		entry = strings.TrimSpace(entry)
		isUUID := strings.HasPrefix(entry, "GPU-")
		matches := slices.DeleteFunc(slices.Clone(node.GPUs), func(g inventory.GPU) bool {
			return entry != strconv.Itoa(g.Index) && (!isUUID || !strings.HasPrefix(g.UUID, entry))
		})
		if len(matches) != 1 {
			break // CUDA ignores the rest too.
		}
		named[matches[0].Index] = true
		byNumber = byNumber || !isUUID
	}

	const remedy = "choose a GPU with --gpu, by its index in nvidia-smi"
	switch {
	case len(named) == 0:
		return false, fmt.Errorf("CUDA_VISIBLE_DEVICES=%q names no whole GPU of this machine: %s", value, remedy)
	case byNumber && len(named) < len(node.GPUs) && !numberedAlike(node.GPUs):
		return false, fmt.Errorf("CUDA_VISIBLE_DEVICES=%q is ambiguous, because CUDA may number these GPUs differently from nvidia-smi: %s", value, remedy)
	}
	return named[gpu.Index], nil
}

// numberedAlike reports whether CUDA's numbers are NVML's indexes. By default, CUDA begins with the
// fastest model. It does not count broken or partitioned GPUs as NVML does.
func numberedAlike(gpus []inventory.GPU) bool {
	byBus := os.Getenv("CUDA_DEVICE_ORDER") == "PCI_BUS_ID"
	return !slices.ContainsFunc(gpus, func(g inventory.GPU) bool {
		return g.Problem != "" || ptr.Deref(g.MIG.Enabled, false) || (!byBus && g.ProductName != gpus[0].ProductName)
	})
}
