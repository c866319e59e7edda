package memoryquota

import (
	"fmt"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/products"
)

// onPartition is [allocated] with the device model's name for a partition.
func onPartition(t *testing.T, claim *resourceapi.ResourceClaim, profile, memory string) *resourceapi.ResourceClaim {
	name, err := devicemodel.PartitionName(devicemodel.Name{GPU: "4f3a1b2c"}, profile, 0)
	if err != nil {
		t.Fatal(err)
	}

	claim = allocated(claim, memory)
	claim.Status.Allocation.Devices.Results[0].Device = name.String()
	return claim
}

func TestSmallRequestsDoNotOverrunAQuotaWithLargePartitions(t *testing.T) {
	for _, test := range []struct {
		card, largestGPU, hard, request, profile, memory string
		want                                             int
	}{
		{"H100", "80Gi", "40Gi", "1Gi", "1g.10gb", "", 4},
		{"RTX PRO 6000 with shares", "96Gi", "48Gi", "4Gi", "1g.24gb", "24192Mi", 2},
		{"RTX PRO 6000", "96Gi", "48Gi", "4Gi", "1g.24gb", "", 2},
		{"A30", "24Gi", "12Gi", "2Gi", "1g.6gb", "", 2},
		{"RTX PRO 4500", "32Gi", "16Gi", "2Gi", "1g.16gb", "", 1},
	} {
		in := installation(t)
		in.LargestGPU = test.largestGPU
		var held []*resourceapi.ResourceClaim
		admits := func(claim *resourceapi.ResourceClaim) bool {
			return Admit([]*Account{Open(in, quotaOf(t, test.hard, ""), held, nil, noon)}, claim, nil, false) == nil
		}

		for i := range 8 {
			claim := fromLimit(t, types.UID(fmt.Sprint(i)), "partition-memory: "+test.request)
			if placed := onPartition(t, claim, test.profile, test.memory); admits(claim) && admits(placed) {
				held = append(held, placed)
			}
		}
		if len(held) != test.want {
			t.Errorf("%s: a quota of %s admits %d of %s, want %d", test.card, test.hard, len(held), test.profile, test.want)
		}
	}
}

func TestOnlyAPartitionBySizeIsPricedByItsDevicesName(t *testing.T) {
	p := prices{installation: installation(t), largestGPU: 80 << 30, unsized: 3 << 30}
	bySize := fromLimit(t, "", "partition-memory: 1Gi")
	anyPartition := selecting(t, "mig.apportion.dev", "true")

	for _, product := range products.All() {
		if product.MIG == nil {
			continue
		}
		for _, profile := range product.MIG.Profiles {
			var computeSlices, size int64
			if _, err := fmt.Sscanf(profile.Name, "%dg.%dgb", &computeSlices, &size); err != nil {
				t.Fatal(err)
			}

			if got := p.of(onPartition(t, bySize, profile.Name, "")).bytes; got != size<<30 {
				t.Errorf("a %s that was requested by size costs %s", profile.Name, quantity(got))
			}
			if got := p.of(onPartition(t, anyPartition, profile.Name, "")).bytes; got != p.unsized {
				t.Errorf("a %s of unknown size costs %s, not what the administrator has set", profile.Name, quantity(got))
			}
		}
	}
}
