package driver

import (
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
)

func deviceNames(devices []resourceapi.Device) (names []string) {
	for _, d := range devices {
		names = append(names, d.Name)
	}
	return names
}

// kube-scheduler takes a pool whose slices have one generation for complete. Without a new one it
// could see a GPU twice, or miss one that a claim holds and give out its partitions.
func TestChangingTheOrderWithClaimsHeldIsOneNewGeneration(t *testing.T) {
	t.Parallel()
	r := newRig(t, slices.Repeat([]string{"h100-sxm5-80gb"}, 4)...)
	free := r.published(4 * devicesOfH100)
	// The claims take all of their GPUs, so their use does not change the order.
	largest := free[4*devicesOfH100-1].Name + "-mig-7g-80gb-0"
	partition := free[slices.IndexFunc(free, func(d resourceapi.Device) bool { return d.Name == largest })]
	gpuClaim, partitionClaim := r.claimOfDefaults("c1", free[3*devicesOfH100-1]), r.claimOfDefaults("c2", partition)
	for uid, result := range r.prepare(gpuClaim, partitionClaim) {
		if result.Error != "" {
			t.Fatalf("prepare %s: %s", uid, result.Error)
		}
	}
	const withClaims = 2*devicesOfH100 + 1 + 2
	usual, made := deviceNames(r.published(withClaims)), r.partitions()
	isPartition := func(name string) bool { return strings.Contains(name, "-mig-") }
	wholeFirst := slices.Concat(
		slices.DeleteFunc(slices.Clone(usual), isPartition),
		slices.DeleteFunc(slices.Clone(usual), func(name string) bool { return !isPartition(name) }))

	for i, want := range [][]string{wholeFirst, usual, wholeFirst} {
		before := r.sliceObjects()
		r.stop()
		r.client.ClearActions()
		r.config.Policy.WholeGPUsFirst = i != 1
		r.start()
		r.eventually("the same devices are published in the other order, as a new generation", func() bool {
			return slices.Equal(deviceNames(r.devices()), want) && !slices.ContainsFunc(r.sliceObjects(), func(s resourceapi.ResourceSlice) bool {
				return s.Spec.Pool.Generation != before[0].Spec.Pool.Generation+1
			})
		})
		if writes := r.sliceWrites(); writes != 3 {
			t.Errorf("change %d: %d writes, want one for each of 3 slices", i, writes)
		}
		if now := r.partitions(); !slices.Equal(now, made) {
			t.Errorf("change %d: the partitions are %v, and were %v", i, now, made)
		}
	}

	generation := r.sliceObjects()[0].Spec.Pool.Generation
	for uid, result := range r.unprepare(gpuClaim, partitionClaim) {
		if result.Error != "" {
			t.Fatalf("unprepare %s: %s", uid, result.Error)
		}
	}
	r.published(4 * devicesOfH100)
	if now := r.sliceObjects()[0].Spec.Pool.Generation; now != generation {
		t.Errorf("claims that ended took the generation from %d to %d", generation, now)
	}
}
