package devicemodel

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

const h100Product = "h100-sxm5-80gb"

func manyH100s(t testing.TB, n int) inventory.Node {
	t.Helper()
	return readNode(t, slices.Repeat([]string{h100Product}, n)...)
}

// kinds describes each slice by its runs of counter sets (c), GPUs (g) and partitions (m).
func kinds(published []Slice) string {
	var texts []string
	for _, s := range published {
		var text string
		if n := len(s.SharedCounters); n > 0 {
			text = fmt.Sprint(n, "c")
		}
		run := 0
		for i, d := range s.Devices {
			kind := *d.Attributes[AttributeType].StringValue
			if run++; i+1 == len(s.Devices) || *s.Devices[i+1].Attributes[AttributeType].StringValue != kind {
				text, run = text+fmt.Sprint(run, kind[:1]), 0
			}
		}
		texts = append(texts, "["+text+"]")
	}
	return strings.Join(texts, "")
}

func changedSlices(before, after []Slice) (changed []int) {
	for i := range before {
		if !reflect.DeepEqual(before[i], after[i]) {
			changed = append(changed, i)
		}
	}
	return changed
}

// An H100 has 25 partitions, and a slice at most 64 devices.
func TestWholeGPUsFirstLaysOutSlices(t *testing.T) {
	migMode := a30(uuidA, "0000:07:00.0", "")
	migMode.MIG.ModeNeedsReset, migMode.MIG.Enabled = true, new(true)
	var l4s []inventory.GPU
	for i := range 65 {
		l4s = append(l4s, l4(fmt.Sprintf("GPU-%08x-0000-4000-8000-000000000000", i), ""))
	}
	for _, tc := range []struct {
		name   string
		node   inventory.Node
		policy Policy
		want   string
	}{
		{"no GPU", inventory.Node{}, Policy{}, "[]"},
		{"one", manyH100s(t, 1), Policy{}, "[1c][1g25m]"},
		{"eight", manyH100s(t, 8), Policy{}, "[8c][8g50m][50m][50m][50m]"},
		{"sixteen", manyH100s(t, 16), Policy{}, "[8c][8c][16g25m]" + strings.Repeat("[50m]", 7) + "[25m]"},
		{"one profile", manyH100s(t, 8), Policy{Profiles: []string{"1g.10gb"}}, "[8c][8g56m]"},
		{"no partitions", manyH100s(t, 8), Policy{NoPartitions: true}, "[8g]"},
		{"some without MIG", readNode(t, h100Product, "l4", h100Product), Policy{}, "[3c][3g50m]"},
		{"more GPUs than a slice holds", node(l4s...), Policy{NoPartitions: true}, "[64g][1g]"},
		{"a GPU that is not offered whole", node(migMode, l4s[0]), Policy{Profiles: []string{"1g.6gb"}}, "[2c][1g4m]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			usual := Build(tc.node, tc.policy).Slices(nil)
			tc.policy.WholeGPUsFirst = true
			got := Build(tc.node, tc.policy).Slices(nil)
			if kinds(got) != tc.want {
				t.Errorf("slices are %s, want %s", kinds(got), tc.want)
			}
			for _, kind := range []string{TypeGPU, TypeMIG} {
				if !reflect.DeepEqual(devicesOfType(usual, kind), devicesOfType(got, kind)) {
					t.Errorf("the devices of type %s, or their order, differ from the default's", kind)
				}
			}
		})
	}
}

func devicesOfType(published []Slice, kind string) (devices []resourceapi.Device) {
	for _, s := range published {
		for _, d := range s.Devices {
			if *d.Attributes[AttributeType].StringValue == kind {
				devices = append(devices, d)
			}
		}
	}
	return devices
}

// A second slice would start a new generation, which keeps kube-scheduler from the whole node.
func TestWithWholeGPUsFirstAClaimChangesOneSliceAtMost(t *testing.T) {
	m := Build(manyH100s(t, 8), Policy{WholeGPUsFirst: true})
	free := m.Slices(nil)
	for i, d := range m.Devices {
		want := []int{1 + i/(2*26)}
		if diff := cmp.Diff(want, changedSlices(free, m.Slices(map[string]bool{d.API.Name: true}))); diff != "" {
			t.Errorf("slices that a claim for %s changes (-want +got):\n%s", d.API.Name, diff)
		}
	}
}

func TestWithWholeGPUsFirstAFullNodeKeepsItsSlices(t *testing.T) {
	m, held := Build(manyH100s(t, 8), Policy{WholeGPUsFirst: true}), map[string]bool{}
	for _, d := range m.Devices {
		if d.Partition == nil {
			held[d.API.Name] = true
		}
	}
	if got, want := kinds(m.Slices(held)), "[8c][8g][][][]"; got != want {
		t.Errorf("slices are %s, want %s", got, want)
	}
}

func TestWithWholeGPUsFirstAGPUThatIsAllocatedTwiceIsWithdrawn(t *testing.T) {
	m := Build(manyH100s(t, 4), Policy{WholeGPUsFirst: true})
	last := m.Devices[len(m.Devices)-1].API.Name
	got := m.SlicesWithWaiting(map[string]bool{last + "-mig-1g-10gb-0": true}, map[string]bool{last: true})
	if want := "[4c][3g50m][26m]"; kinds(got) != want {
		t.Errorf("slices are %s, want %s", kinds(got), want)
	}
}

func TestWhatClaimsGetInEachOrder(t *testing.T) {
	const atLeast30Gi = `device.capacity["gpu.apportion.dev"].memory.compareTo(quantity("30Gi")) >= 0`
	preferring := resourceapi.DeviceClaim{Requests: []resourceapi.DeviceRequest{{Name: "gpu", FirstAvailable: []resourceapi.DeviceSubRequest{
		{Name: "partition", DeviceClassName: TypeMIG, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: 1, Selectors: devices(TypeMIG, 1, atLeast30Gi).Requests[0].Exactly.Selectors},
		{Name: "whole", DeviceClassName: TypeGPU, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: 1},
	}}}}
	both := devices("any", 1, atLeast30Gi)
	gpuNode := manyH100s(t, 2)
	for _, tc := range []struct {
		name   string
		claims []resourceapi.DeviceClaim
		// A and B are the GPUs, and a dash is a claim that waits.
		usual, wholeFirst string
	}{
		{"GPUs and shares", []resourceapi.DeviceClaim{gpus(1, "10Gi"), gpus(1), gpus(1, "10Gi")}, "A B A", "A B A"},
		{"partitions, then a GPU", []resourceapi.DeviceClaim{partitions(1, "7g.80gb"), gpus(1), gpus(1)}, "A-mig-7g-80gb-0 B -", "A-mig-7g-80gb-0 B -"},
		{"the smallest partition that suffices", []resourceapi.DeviceClaim{devices(TypeMIG, 1, atLeast30Gi)}, "A-mig-3g-40gb-4", "A-mig-3g-40gb-4"},
		{"a partition, or else a GPU", []resourceapi.DeviceClaim{preferring}, "A-mig-3g-40gb-4", "A-mig-3g-40gb-4"},
		{"both kinds match", []resourceapi.DeviceClaim{both, both, both}, "A-mig-3g-40gb-4 A-mig-3g-40gb-0 B-mig-3g-40gb-4", "A B -"},
		{
			"both kinds match, beside a partition", []resourceapi.DeviceClaim{devices(TypeMIG, 1, atLeast30Gi), both, both},
			"A-mig-3g-40gb-4 A-mig-3g-40gb-0 B-mig-3g-40gb-4", "A-mig-3g-40gb-4 B A-mig-3g-40gb-0",
		},
	} {
		for first, want := range map[bool]string{false: tc.usual, true: tc.wholeFirst} {
			m, s := Build(gpuNode, Policy{WholeGPUsFirst: first}), newScheduler()
			letters := strings.NewReplacer(m.CounterSets[0].Name, "A", m.CounterSets[1].Name, "B")
			var got []string
			for _, claim := range tc.claims {
				got = append(got, append(s.place(t, m, claim), "-")[0])
			}
			if text := letters.Replace(strings.Join(got, " ")); text != want {
				t.Errorf("%s, whole GPUs first %t: the claims got %s, want %s", tc.name, first, text, want)
			}
		}
	}
}
