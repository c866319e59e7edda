package report

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/ownership"
)

// hardware is the GPUs and partitions that the driver publishes. Its methods also work
// for nil, where these are not known.
type hardware struct {
	published *ownership.Published
	devices   []ownership.Device
	// gpus are the physical GPUs, sorted.
	gpus []deviceKey
	// names are the GPUs' names by pool and UUID, in lower case.
	names map[deviceKey]string
	// outOfService are the GPUs that take no new claims until an administrator says so.
	outOfService sets.Set[deviceKey]
}

// deviceKey tells devices apart, or physical GPUs: a GPU has the name of the device that
// is the GPU as a whole.
type deviceKey struct{ pool, name string }

func newHardware(published *ownership.Published) *hardware {
	h := &hardware{published: published, devices: published.Devices(), names: map[deviceKey]string{}}
	// Whole GPUs come first, as gpuOf uses them to find the GPUs of partitions. A GPU may also
	// be published as partitions alone.
	for _, partitions := range []bool{false, true} {
		for _, d := range h.devices {
			if d.IsPartition() != partitions {
				continue
			}
			gpu := h.gpuOf(d)
			h.gpus = append(h.gpus, gpu)
			if uuid := d.GPUUUID(); uuid != "" {
				h.names[deviceKey{d.Pool, strings.ToLower(uuid)}] = gpu.name
			}
		}
	}
	slices.SortFunc(h.gpus, func(a, b deviceKey) int {
		return cmp.Or(strings.Compare(a.pool, b.pool), strings.Compare(a.name, b.name))
	})
	h.gpus = slices.Compact(h.gpus)
	return h
}

// keepNode forgets the hardware of other nodes.
func (h *hardware) keepNode(node string) {
	if h == nil {
		return
	}
	h.devices = slices.DeleteFunc(h.devices, func(d ownership.Device) bool { return h.nodeOf(d.Pool) != node })
	h.gpus = slices.DeleteFunc(h.gpus, func(gpu deviceKey) bool { return h.nodeOf(gpu.pool) != node })
}

// gpuOf is the GPU on which a device lies. The name of one of our own devices says it;
// where another driver's name does not, the UUID may.
func (h *hardware) gpuOf(d ownership.Device) deviceKey {
	if name, err := devicemodel.Parse(d.Name); err == nil {
		return deviceKey{d.Pool, name.Whole().String()}
	}
	if d.ParentUUID == "" {
		return deviceKey{d.Pool, d.Name}
	}
	if gpu := deviceset.GPUOf(d.Name); gpu != d.Name { // NVIDIA's driver names partitions after their GPU too.
		return deviceKey{d.Pool, gpu}
	}
	return deviceKey{d.Pool, cmp.Or(h.named(d.Pool, d.ParentUUID), d.ParentUUID)}
}

// named is the name of the GPU with a UUID, empty if it is not known.
func (h *hardware) named(pool, uuid string) string {
	if h == nil {
		return ""
	}
	return h.names[deviceKey{pool, strings.ToLower(uuid)}]
}

// is says whether a name is that of a device, or of the GPU on which it lies: its UUID or its
// device name, in upper or lower case.
func (h *hardware) is(d ownership.Device, name string) bool {
	gpu := h.gpuOf(d)
	return slices.ContainsFunc([]string{d.Name, d.UUID, d.ParentUUID, gpu.name}, func(known string) bool {
		return known != "" && strings.EqualFold(known, name)
	}) || h.named(gpu.pool, name) == gpu.name
}

// has says whether a name is that of a published device.
func (h *hardware) has(name string) bool {
	return slices.ContainsFunc(h.devices, func(d ownership.Device) bool { return h.is(d, name) })
}

// nodeOf is the node of a pool. A pool whose node is not published has the node's name.
func (h *hardware) nodeOf(pool string) string {
	if h == nil {
		return pool
	}
	return cmp.Or(h.published.Node(pool), pool)
}

// memoryOf is the memory of a device as a whole.
func (h *hardware) memoryOf(d ownership.Device) (resource.Quantity, bool) {
	if h == nil {
		return resource.Quantity{}, false
	}
	return h.published.Memory(d.Pool, d.Name)
}

// partOfDevice is the fraction of its device that an owner holds, 0 if that is not known.
func (h *hardware) partOfDevice(owner *ownership.Owner) float64 {
	if h == nil {
		return 0
	}
	return h.published.PartOfDevice(owner)
}
