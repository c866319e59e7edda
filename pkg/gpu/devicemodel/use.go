package devicemodel

import (
	"cmp"
	"math"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// Use is the fraction of each device, by its name, that claims hold.
type Use map[string]float64

// Add counts a claim's device. consumed returns a share's amount of a capacity, as for [Scale.Part]. A
// claim without any has all of the device.
func (u Use) Add(d Device, consumed func(capacity string) resource.Quantity) {
	u[d.API.Name] = min(1, u[d.API.Name]+cmp.Or(ScaleOf(&d.API, "").Part(consumed), 1))
}

// millionths makes equal uses compare as equal, in whatever order they were added up.
func millionths(fraction float64) int { return int(math.Round(fraction * full)) }

const full = 1_000_000

// gpusIn returns the fraction of each GPU that is in use, by its UUID.
func (m *Model) gpusIn(use Use) map[string]float64 {
	gpus := map[string]float64{}
	for i := range m.Devices {
		d := &m.Devices[i]
		gpus[d.GPUUUID] += use[d.API.Name] * d.PartOfGPU
	}
	for i := range m.VFIO {
		gpus[m.VFIO[i].GPUUUID] += use[m.VFIO[i].API.Name]
	}
	return gpus
}

// Arranged returns slices of the model with their devices in the order of their use. kube-scheduler
// takes the first that fits, so the fullest GPU that has room is first, and among replicas the
// emptiest device.
//
// No device leaves its slice: a change of two slices starts a new generation of the pool, which
// kube-scheduler cannot use until all are written. A GPU without room stays among the free ones, so
// claims for whole GPUs change nothing.
func (m *Model) Arranged(published []Slice, use Use) []Slice {
	if len(use) == 0 {
		return published
	}
	gpus, arranged := m.gpusIn(use), slices.Clone(published)
	// Devices change places only with those of their kind.
	type kind struct {
		replicasOf string
		first      bool
	}
	for i, slice := range published {
		places, rank := map[kind][]int{}, map[string]int{}
		for place := range slice.Devices {
			index, movable := m.byName[slice.Devices[place].Name]
			if !movable {
				continue // Those for virtual machines stay last.
			}
			d := &m.Devices[index]
			k := kind{first: m.wholeGPUsFirst && d.Partition == nil}
			if used := millionths(gpus[d.GPUUUID]); d.Replicas > 0 {
				k.replicasOf, rank[d.API.Name] = d.ExtendedResource, millionths(use[d.API.Name])
			} else if used < full {
				rank[d.API.Name] = -used
			}
			places[k] = append(places[k], place)
		}
		arranged[i].Devices = slices.Clone(slice.Devices)
		for _, own := range places {
			sortAt(arranged[i].Devices, own, func(a, b resourceapi.Device) int { return cmp.Compare(rank[a.Name], rank[b.Name]) })
		}
	}
	return arranged
}

// sortAt sorts the items at some places among those places, stably.
func sortAt[T any](items []T, places []int, compare func(a, b T) int) {
	some := make([]T, len(places))
	for i, place := range places {
		some[i] = items[place]
	}
	slices.SortStableFunc(some, compare)
	for i, place := range places {
		items[place] = some[i]
	}
}

// Remainders is what the partly used GPUs of a node can still give, without those that have a taint.
type Remainders struct {
	// Shares has the free memory of each GPU that has shares, in bytes.
	Shares []int64
	// Partitions has the profile of the largest partition that each partitioned GPU has room for.
	Partitions []string
}

// Remainders are in the order of the GPUs.
func (m *Model) Remainders(use Use) (r Remainders) {
	held := map[string]bool{}
	for name := range use {
		held[name] = true
	}
	left, gpus := m.left(held), m.gpusIn(use)
	lastOn := ""
	for i := range m.Devices {
		d := &m.Devices[i]
		switch used := use[d.API.Name]; {
		case gpus[d.GPUUUID] == 0 || d.Withheld || d.OnlyIfAllocated || len(d.API.Taints) > 0:
		case d.Partition == nil && d.Replicas == 0 && used > 0 && millionths(used) < full:
			r.Shares = append(r.Shares, int64(math.Round((1-used)*float64(d.MemoryBytes)/mebibyte))*mebibyte)
		case d.Partition != nil && used == 0 && left.haveRoom(*d):
			// A GPU's devices are adjacent, and the largest is last.
			if lastOn == d.GPUUUID {
				r.Partitions = r.Partitions[:len(r.Partitions)-1]
			}
			r.Partitions, lastOn = append(r.Partitions, d.Partition.Profile), d.GPUUUID
		}
	}
	return r
}
