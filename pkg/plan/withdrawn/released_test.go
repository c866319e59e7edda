package withdrawn

import (
	"encoding/json"
	"maps"
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/testing/samples"
)

// The sample is an H100 with a claim on a 7g.80gb, for which all its other partitions are withdrawn.
func TestThePartitionsOfReleasedSlicesAreRestored(t *testing.T) {
	var sample struct {
		Slices []*resourceapi.ResourceSlice
		Claims []*resourceapi.ResourceClaim
	}
	if err := json.Unmarshal(samples.Read(t, "5202e85/slices.json"), &sample); err != nil {
		t.Fatal(err)
	}
	full, assumed := New(sample.Claims).Restore(sample.Slices)
	got := map[string]int{}
	for _, slice := range full {
		for _, device := range slice.Spec.Devices {
			if profile := device.Attributes["profile"].StringValue; profile != nil {
				got[*profile]++
			}
		}
	}
	// The placements of NVIDIA's MIG user guide.
	want := map[string]int{"1g.10gb": 7, "1g.10gb+me": 7, "1g.20gb": 4, "2g.20gb": 3, "3g.40gb": 2, "4g.40gb": 1, "7g.80gb": 1}
	if assumed || !maps.Equal(got, want) {
		t.Errorf("got %v, assumed: %t; want %v as the node listed them", got, assumed, want)
	}
}

// The sample is two free H100 with one profile, of which freeGPUs=1 let only one offer it.
func TestReleasedSlicesWithFreeGPUsAreRestored(t *testing.T) {
	var sample struct{ Items []*resourceapi.ResourceSlice }
	if err := json.Unmarshal(samples.Read(t, "853ff05/slices.json"), &sample); err != nil {
		t.Fatal(err)
	}

	full, assumed := New(nil).Restore(sample.Items)
	if before, after := len(sample.Items[1].Spec.Devices), len(full[1].Spec.Devices); assumed || before != 3 || after != 4 {
		t.Errorf("%d devices became %d, assumed: %t", before, after, assumed)
	}
}

// The sample is an RTX PRO 6000 with a claim on a 4g.96gb, for which all its other partitions are withdrawn.
func TestThePartitionsOfAReleasedRTXPRO6000AreRestored(t *testing.T) {
	for _, release := range []string{"2a0c06d", "d702ba0"} {
		t.Run(release, func(t *testing.T) { restoreRTXPRO6000(t, release) })
	}
}

func restoreRTXPRO6000(t *testing.T, release string) {
	var sample struct {
		Slices []*resourceapi.ResourceSlice `json:"slices"`
		Claims []*resourceapi.ResourceClaim `json:"claims"`
	}
	data := samples.Read(t, release+"/rtx-pro-6000-slices.json")
	if err := json.Unmarshal(data, &sample); err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, data, sample)

	full, assumed := New(sample.Claims).Restore(sample.Slices)
	got := map[string]int{}
	for _, slice := range full {
		for _, device := range slice.Spec.Devices {
			if profile := device.Attributes["profile"].StringValue; profile != nil {
				got[*profile]++
			}
		}
	}

	want := map[string]int{
		"1g.24gb": 4, "1g.24gb-me": 4, "1g.24gb+gfx": 4, "1g.24gb+me": 4, "1g.24gb+me.all": 4,
		"2g.48gb": 2, "2g.48gb-me": 2, "2g.48gb+gfx": 2, "2g.48gb+me.all": 2,
		"4g.96gb": 1, "4g.96gb+gfx": 1,
	}
	if assumed || !maps.Equal(got, want) {
		t.Errorf("got %v, assumed: %t; want %v as the node listed them", got, assumed, want)
	}
}
