package devicemodel

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/resource"
)

// wholeGPUs are in the order of the model.
func wholeGPUs(m *Model) []Device {
	return slices.DeleteFunc(slices.Clone(m.Devices), func(d Device) bool { return d.Partition != nil })
}

// gpuOrder has the GPU of each run of devices, by its place in the model.
func gpuOrder(m *Model, published []Slice) (order []int) {
	for _, api := range allDevices(published) {
		d, _ := m.Device(api.Name)
		order = append(order, slices.IndexFunc(wholeGPUs(m), func(gpu Device) bool { return gpu.GPUUUID == d.GPUUUID }))
	}
	return slices.Compact(order)
}

// useOf has shares of memory on whole GPUs, by their places.
func useOf(m *Model, shares ...[]string) Use {
	use := Use{}
	for i, gpu := range shares {
		for _, memory := range gpu {
			use.Add(wholeGPUs(m)[i], func(capacity string) resource.Quantity {
				return resource.MustParse(map[string]string{CapacityMemory: memory, CapacityShares: "1", CapacityComputePercent: "0"}[capacity])
			})
		}
	}
	return use
}

func TestSharesArePackedAndReplicasSpread(t *testing.T) {
	for name, test := range map[string]struct {
		policy Policy
		shares [][]string
		want   []int
	}{
		"the fullest first":     {Policy{NoPartitions: true}, [][]string{nil, {"10Gi"}, nil, {"8Gi", "8Gi"}}, []int{3, 1, 0, 2}},
		"a full GPU stays":      {Policy{NoPartitions: true}, [][]string{nil, nil, {"81559Mi"}}, []int{0, 1, 2, 3}},
		"the emptiest first":    {Policy{Sharing: SharingPolicy{Replicas: 3}}, [][]string{{"0", "0"}, {"0"}, nil, {"0"}}, []int{2, 1, 3, 0}},
		"only within its slice": {Policy{}, [][]string{nil, nil, nil, {"10Gi"}}, []int{0, 1, 3, 2}},
		"whole GPUs stay first": {Policy{WholeGPUsFirst: true}, [][]string{nil, {"1Gi"}, nil, {"10Gi"}}, []int{3, 1, 0, 2, 1, 0, 3, 2}},
	} {
		m := Build(manyH100s(t, 4), test.policy)
		published := m.Slices(nil)
		if diff := cmp.Diff(test.want, gpuOrder(m, m.Arranged(published, useOf(m, test.shares...)))); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		if changed := changedSlices(m.Slices(nil), published); len(changed) > 0 {
			t.Errorf("%s: slices %v of the input were changed", name, changed)
		}
	}
}

func TestRemainders(t *testing.T) {
	m := Build(manyH100s(t, 5), Policy{})
	gpus, use := wholeGPUs(m), useOf(m, []string{"10Gi", "20Gi"}, []string{"81559Mi"})
	use[gpus[2].API.Name+"-mig-4g-40gb-0"] = 1
	use[gpus[3].API.Name+"-mig-7g-80gb-0"] = 1
	want := Remainders{Shares: []int64{81559<<20 - 30<<30}, Partitions: []string{"3g.40gb"}}
	if diff := cmp.Diff(want, m.Remainders(use)); diff != "" {
		t.Error(diff)
	}
	cordoned := Build(manyH100s(t, 5), Policy{Cordoned: []string{gpus[0].API.Name, gpus[2].API.Name}})
	if diff := cmp.Diff(Remainders{}, cordoned.Remainders(use)); diff != "" {
		t.Error(diff)
	}
}

func TestRestoredSlicesKeepTheOrderOfUse(t *testing.T) {
	for wholeFirst, want := range map[bool][]int{false: {0, 1, 3, 2}, true: {3, 0, 1, 2, 0, 1, 2, 3}} {
		m := Build(manyH100s(t, 4), Policy{WholeGPUsFirst: wholeFirst})
		held := map[string]bool{wholeGPUs(m)[3].API.Name: true}
		published := m.Annotated(m.Arranged(m.Slices(held), useOf(m, nil, nil, nil, []string{"10Gi"})))
		restored, _ := new(Restorer).Restore(published, "gpu.apportion.dev", held)
		if diff := cmp.Diff(want, gpuOrder(m, restored)); diff != "" {
			t.Errorf("whole GPUs first is %t: %s", wholeFirst, diff)
		}
	}
}
