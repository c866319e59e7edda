package devicemodel

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// shape describes slices as the counter sets and devices in each.
func shape(published []Slice) []string {
	var result []string
	for _, s := range published {
		var names string
		for _, set := range s.SharedCounters {
			names += "counters:" + set.Name + " "
		}
		for _, d := range s.Devices {
			names += d.Name + " "
		}
		result = append(result, names)
	}
	return result
}

func TestSlicesOrder(t *testing.T) {
	m := Build(node(
		l4("GPU-00000001-0000-4000-8000-000000000000", ""),
		l4("GPU-00000002-0000-4000-8000-000000000000", "0000:0a:00.0"),
		l4("GPU-00000003-0000-4000-8000-000000000000", "0000:09:00.0"),
		l4("GPU-00000000-0000-4000-8000-000000000000", ""),
	), Policy{})
	want := []string{
		"counters:gpu-00000003 counters:gpu-00000002 counters:gpu-00000000 counters:gpu-00000001 ",
		"gpu-00000003 gpu-00000002 gpu-00000000 gpu-00000001 ",
	}
	if diff := cmp.Diff(want, shape(m.Slices(nil))); diff != "" {
		t.Errorf("slices (-want +got):\n%s", diff)
	}
}

func TestEmptyPoolHasOneEmptySlice(t *testing.T) {
	for name, m := range map[string]*Model{
		"no GPU":      Build(inventory.Node{}, Policy{}),
		"none wanted": Build(node(l4(uuidA, "0000:07:00.0")), Policy{Exclude: []string{"*"}}),
	} {
		if diff := cmp.Diff([]Slice{{}}, m.Slices(nil)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestCounterSetsGoEightToASlice(t *testing.T) {
	var gpus []inventory.GPU
	for i := range 17 {
		gpus = append(gpus, l4(fmt.Sprintf("GPU-%08x-0000-4000-8000-000000000000", i), fmt.Sprintf("0000:%02x:00.0", i)))
	}
	var got []string
	for _, s := range Build(node(gpus...), Policy{}).Slices(nil) {
		got = append(got, fmt.Sprintf("%d sets, %d devices", len(s.SharedCounters), len(s.Devices)))
	}
	want := []string{"8 sets, 0 devices", "8 sets, 0 devices", "1 sets, 0 devices", "0 sets, 17 devices"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("slices (-want +got):\n%s", diff)
	}
}

func TestDevicesOfOneGPUStayTogether(t *testing.T) {
	for _, tc := range []struct {
		name     string
		perGPU   []int // number of devices of each GPU
		perSlice []int
	}{
		{"one", []int{1}, []int{1}},
		{"exactly one slice", []int{32, 32}, []int{64}},
		{"one more starts a slice", []int{32, 33, 1}, []int{32, 34}},
		{"sixteen of 26", []int{26, 26, 26, 26, 26}, []int{52, 52, 26}},
		{"more than a slice holds", []int{10, 130, 3}, []int{10, 64, 64, 5}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := &Model{}
			for gpu, n := range tc.perGPU {
				for i := range n {
					m.Devices = append(m.Devices, Device{
						GPUUUID: fmt.Sprint(gpu),
						API:     resourceapi.Device{Name: fmt.Sprintf("gpu-%d-%d", gpu, i)},
					})
				}
			}
			var got []int
			for _, s := range m.Slices(nil) {
				got = append(got, len(s.Devices))
			}
			if diff := cmp.Diff(tc.perSlice, got); diff != "" {
				t.Errorf("devices in each slice (-want +got):\n%s", diff)
			}
		})
	}
}

// A GPU of 26 devices and its neighbour fit in a slice.
func TestSlicesOfEightPartitionableGPUs(t *testing.T) {
	gpus := readNode(t, slices.Repeat([]string{"h100-sxm5-80gb"}, 8)...)
	var got []string
	for _, s := range Build(gpus, Policy{}).Slices(nil) {
		got = append(got, fmt.Sprintf("%d sets, %d devices", len(s.SharedCounters), len(s.Devices)))
	}
	want := []string{"8 sets, 0 devices", "0 sets, 52 devices", "0 sets, 52 devices", "0 sets, 52 devices", "0 sets, 52 devices"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("slices (-want +got):\n%s", diff)
	}
}

func TestAGPUThatAClaimHasShowsNoPartitionsAndKeepsItsSlice(t *testing.T) {
	m := Build(readNode(t, slices.Repeat([]string{"h100-sxm5-80gb"}, 8)...), Policy{})
	third := m.Slices(nil)[2].Devices[25]
	free, taken := m.Slices(nil), m.Slices(map[string]bool{third.Name: true})
	for i := range free {
		if i == 2 {
			continue
		}
		if diff := cmp.Diff(shape(free[i:i+1]), shape(taken[i:i+1])); diff != "" {
			t.Errorf("slice %d changed (-free +taken):\n%s", i, diff)
		}
	}
	// The GPU itself, and 25 partitions and a GPU of its neighbour.
	if devices := taken[2].Devices; len(devices) != 1+26 || devices[0].Name != third.Name {
		t.Errorf("the GPU's slice has %d devices, the first of them %s; want 27 and %s", len(devices), devices[0].Name, third.Name)
	}
}

func TestPartitionsWithoutRoomBesideTheHeldOnesAreNotShown(t *testing.T) {
	m := Build(readNode(t, "h100-sxm5-80gb"), Policy{})
	gpu := m.Devices[len(m.Devices)-1].API.Name
	// A 3g.40gb has the upper four memory slices and 60 of the 132 multiprocessors, and a
	// 1g.20gb the two lowest slices and 26.
	got := shape(m.Slices(map[string]bool{gpu + "-mig-3g-40gb-4": true, gpu + "-mig-1g-20gb-0": true}))[1]
	var want string
	for _, partition := range []string{"1g-10gb-3", "1g-10gb-2", "1g-10gb-me-3", "1g-10gb-me-2", "1g-20gb-2", "1g-20gb-0", "2g-20gb-2", "3g-40gb-4"} {
		want += gpu + "-mig-" + partition + " "
	}
	if diff := cmp.Diff(want+gpu+" ", got); diff != "" {
		t.Errorf("devices (-want +got):\n%s", diff)
	}
}
