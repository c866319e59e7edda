package withdrawn_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
	"apportion.dev/apportion/pkg/plan/withdrawn"
)

var (
	heldWhole   = busynodes.Use{Whole: true}
	partlyInUse = busynodes.Use{Partitions: []busynodes.Partition{{Profile: "1g.10gb", Start: 6}}}
)

// busyNode returns the slices of a node whose GPUs are used alike, and the claim that holds them.
func busyNode(t testing.TB, way busynodes.Way, use busynodes.Use) ([]*resourceapi.ResourceSlice, []*resourceapi.ResourceClaim) {
	t.Helper()
	node, err := busynodes.Inventory()
	if err != nil {
		t.Fatal(err)
	}
	uses := slices.Repeat([]busynodes.Use{use}, busynodes.GPUs)
	allocation := &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: way.Results("node-a", node, uses)}}
	return way.Objects("node-a", way.Slices(node, uses)), []*resourceapi.ResourceClaim{{}, {Status: resourceapi.ResourceClaimStatus{Allocation: allocation}}}
}

func devicesOf(published []*resourceapi.ResourceSlice) (all []resourceapi.Device) {
	for _, slice := range published {
		all = append(all, slice.Spec.Devices...)
	}
	return all
}

// throughYAML returns the slices as they are read from a file.
func throughYAML(t *testing.T, published []*resourceapi.ResourceSlice) (read []*resourceapi.ResourceSlice) {
	t.Helper()
	text, err := yaml.Marshal(published)
	if err == nil {
		err = yaml.Unmarshal(text, &read)
	}
	if err != nil {
		t.Fatal(err)
	}
	return read
}

func TestAFullNodeFromAFileIsRestored(t *testing.T) {
	way := busynodes.Way{Policy: devicemodel.Policy{Profiles: []string{"1g.10gb", "3g.40gb"}}}
	all, _ := busyNode(t, busynodes.Way{Policy: way.Policy, Unavailable: true}, heldWhole)
	published, claims := busyNode(t, way, heldWhole)
	published = throughYAML(t, published)
	before := throughYAML(t, published)
	slices.Reverse(published)

	full, assumed := withdrawn.New(claims).Restore(published)
	slices.Reverse(full)
	slices.Reverse(published)
	if got := devicesOf(full); assumed || len(got) != 8*(7+2+1) || !equality.Semantic.DeepEqual(devicesOf(all), got) {
		t.Errorf("%d devices are not those of a node that withdraws none; assumed: %t", len(got), assumed)
	}
	if !reflect.DeepEqual(before, published) {
		t.Error("the input was modified")
	}
}

func TestClaimsSayWhatMayBeAssumed(t *testing.T) {
	published, claims := busyNode(t, busynodes.Way{}, heldWhole)
	published[0].Annotations = nil
	if full, assumed := withdrawn.New(claims).Restore(published); !assumed || len(devicesOf(full)) <= 8 {
		t.Errorf("a node without the annotation has %d devices; assumed: %t", len(devicesOf(full)), assumed)
	}
	// Admin access takes no room, so these GPUs evidently offer no partitions.
	results := claims[1].Status.Allocation.Devices.Results
	for i := range results {
		results[i].AdminAccess = new(true)
	}
	if full, assumed := withdrawn.New(claims).Restore(published); assumed || !slices.Equal(full, published) {
		t.Errorf("a node that nobody holds has %d devices; assumed: %t", len(devicesOf(full)), assumed)
	}
}

func TestOtherSlicesAreLeftAlone(t *testing.T) {
	published, claims := busyNode(t, busynodes.Way{}, heldWhole)
	r := withdrawn.New(claims)
	if full, _ := r.Restore(published[:2]); !slices.Equal(full, published[:2]) {
		t.Error("an incomplete pool was changed")
	}
	old := published[1].DeepCopy()
	old.Spec.Pool.Generation = 0
	nic := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{
		Driver: "nic.example.com", Pool: resourceapi.ResourcePool{Name: "node-a", ResourceSliceCount: 1}, Devices: []resourceapi.Device{{Name: "gpu-0"}},
	}}
	full, assumed := r.Restore(append([]*resourceapi.ResourceSlice{old, nic}, published...))
	if full[0] != old || full[1] != nic || assumed || len(devicesOf(full[2:])) <= 8 {
		t.Errorf("beside an old slice and another driver's there are %d devices; assumed: %t", len(devicesOf(full[2:])), assumed)
	}
	for _, other := range [][]*resourceapi.ResourceSlice{nil, {nic}, published[:2], append(slices.Clone(published), nic)} {
		if _, ok := r.Likeness(other); ok {
			t.Errorf("%d slices that are not one pool of ours have a likeness", len(other))
		}
	}
}

func TestLikenessDoesNotDependOnClaims(t *testing.T) {
	r := withdrawn.New(nil)
	likeness := func(policy devicemodel.Policy, use busynodes.Use) uint64 {
		published, _ := busyNode(t, busynodes.Way{Policy: policy}, use)
		hash, ok := r.Likeness(published)
		if !ok {
			t.Fatal("the node has no likeness")
		}
		return hash
	}
	full := likeness(devicemodel.Policy{}, heldWhole)
	if full != likeness(devicemodel.Policy{}, partlyInUse) || full == likeness(devicemodel.Policy{Profiles: []string{"3g.*"}}, heldWhole) {
		t.Error("claims change the likeness, or profiles do not")
	}
}

func BenchmarkNode(b *testing.B) {
	for i, use := range []busynodes.Use{heldWhole, partlyInUse, {}} {
		published, claims := busyNode(b, busynodes.Way{}, use)
		r, name := withdrawn.New(claims), []string{"full", "partitioned", "idle"}[i]
		b.Run(fmt.Sprint("Restore/", name), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				r.Restore(published)
			}
		})
		b.Run(fmt.Sprint("Likeness/", name), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				r.Likeness(published)
			}
		})
	}
}
