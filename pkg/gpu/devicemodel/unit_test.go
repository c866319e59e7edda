package devicemodel

import (
	"slices"
	"testing"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// wantMemorySlices checks the attribute of each partition that is published.
func wantMemorySlices(t *testing.T, node inventory.Node, policy Policy, want map[string]int64) {
	t.Helper()
	checked := 0
	for _, d := range Build(node, policy).Devices {
		if count, known := want[d.Name.Profile]; known {
			checked++
			if got := *d.API.Attributes[AttributeMemorySlices].IntValue; got != count {
				t.Fatalf("%s has %d memory slices, want %d, with the profiles %+v", d.Name, got, count, node.GPUs[0].MIG.Profiles)
			}
		}
	}
	if checked == 0 {
		t.Errorf("none of %v is published", want)
	}
}

func TestNoIncompleteReadingChangesTheMemorySlicesOfAnH100(t *testing.T) {
	want := map[string]int64{"1g.10gb": 1, "1g.10gb+me": 1, "1g.20gb": 2, "2g.20gb": 2, "3g.40gb": 4, "4g.40gb": 4, "7g.80gb": 8}
	node := readNode(t, "h100-sxm5-80gb")
	all := node.GPUs[0].MIG.Profiles

	for read := 1; read < 1<<len(all); read++ {
		node.GPUs[0].MIG.Profiles = nil
		for i, profile := range all {
			if read&(1<<i) != 0 {
				node.GPUs[0].MIG.Profiles = append(node.GPUs[0].MIG.Profiles, profile)
			}
		}
		wantMemorySlices(t, node, Policy{}, want)
	}
}

func TestMemorySlicesCountTheSmallestPartitionsOfAnRTXPRO6000(t *testing.T) {
	want := map[string]int64{"1g.24gb": 1, "2g.48gb": 2, "4g.96gb": 4}
	node := readNode(t, "rtx-pro-6000-96gb")
	wantMemorySlices(t, node, Policy{}, want)
	wantMemorySlices(t, node, Policy{Profiles: []string{"2g.48gb"}}, want)

	mig := &node.GPUs[0].MIG
	mig.Profiles = slices.DeleteFunc(mig.Profiles, func(p inventory.MIGProfile) bool { return p.Slices == 1 })
	wantMemorySlices(t, node, Policy{}, want)
}
