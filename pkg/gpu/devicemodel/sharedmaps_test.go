package devicemodel

import "testing"

// Both have the profile 1g.10gb: an A100 with 14 multiprocessors, an H100 with 16.
func TestAProfileOfTheSameNameOnAnotherProductHasItsOwnAmounts(t *testing.T) {
	node := readNode(t, "a100-sxm4-80gb", "h100-sxm5-80gb")
	for i := range node.GPUs {
		node.GPUs[i].MIG.Enabled = new(true)
	}
	model := Build(node, Policy{Profiles: []string{"1g.10gb"}})
	for _, gpu := range node.GPUs {
		want := map[string]int64{"Ampere": 14, "Hopper": 16}[gpu.Architecture]
		d := model.DevicesOf(gpu.UUID)[0]
		capacity, counter := d.API.Capacity[CapacityMultiprocessors].Value, consumed(d)[CounterMultiprocessors].Value
		if capacity.Value() != want || counter.Value() != want {
			t.Errorf("%s of %s has %s multiprocessors and consumes %s, want %d", d.API.Name, gpu.ProductName, &capacity, &counter, want)
		}
	}
}
