package main

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/e2e/gpumodel"
)

// deviceWith is a published device with text attributes (name, value, ...).
func deviceWith(name, memory string, attributes ...string) resourceapi.Device {
	d := resourceapi.Device{
		Name: name, Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{},
		Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{"memory": {Value: resource.MustParse(memory)}},
	}
	for pair := range slices.Chunk(attributes, 2) {
		d.Attributes[resourceapi.QualifiedName(pair[0])] = resourceapi.DeviceAttribute{StringValue: &pair[1]}
	}
	return d
}

// claimOf is a claim that a pod has, with memory of a device of node n.
func claimOf(uid, pod types.UID, device, memory string) resourceapi.ResourceClaim {
	claim := resourceapi.ResourceClaim{Name: string(uid), UID: uid}
	claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", UID: pod}}
	claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{{
		Pool: "n", Device: device, ConsumedCapacity: map[resourceapi.QualifiedName]resource.Quantity{"memory": resource.MustParse(memory)},
	}}}}
	return claim
}

// healthy is a look at a node of two GPUs: a share of the first, a partition of the
// second, and a claim whose pod does not run yet.
func healthy() *look {
	published := gpumodel.Published{}
	published.Add([]resourceapi.ResourceSlice{{Spec: resourceapi.ResourceSliceSpec{Pool: resourceapi.ResourcePool{Name: "n"}, Devices: []resourceapi.Device{
		deviceWith("gpu-1", "40Gi", "type", "gpu", "uuid", "GPU-1", "memoryEnforcement", "nvml"),
		deviceWith("gpu-2-mig-1g-5gb-3", "4864Mi", "type", "mig", "parentUUID", "GPU-2", "profile", "1g.5gb"),
	}}}})
	return &look{
		gpus:      map[string]gpuFacts{"GPU-1": {40 << 30, 0, "/dev/nvidia0"}, "GPU-2": {40 << 30, 0, "/dev/nvidia1"}},
		published: published, running: sets.New[types.UID]("p1", "p2"),
		claims: []resourceapi.ResourceClaim{
			claimOf("c1", "p1", "gpu-1", "10Gi"), claimOf("c2", "p2", "gpu-2-mig-1g-5gb-3", "4864Mi"), claimOf("c3", "p3", "gpu-1", "10Gi"),
		},
		found: sets.New(
			"a record on n that claim c1 has gpu-1", "a CDI spec on n that gives claim c1 /dev/nvidia0", "a limit of 10737418240 bytes of GPU-1 for pod p1",
			"an owner of gpu-1 on n: claim c1", "a user of gpu-1 on n by claim c1: pod p1",
			"a record on n that claim c2 has gpu-2-mig-1g-5gb-3", "a CDI spec on n that gives claim c2 /dev/nvidia1", "a 1g.5gb at 3 of GPU-2 on n",
			"an owner of gpu-2-mig-1g-5gb-3 on n: claim c2", "a user of gpu-2-mig-1g-5gb-3 on n by claim c2: pod p2",
			"a record on n that claim c3 has gpu-1",
		),
	}
}

func TestWhatDiffersFromTheModel(t *testing.T) {
	for _, test := range []struct {
		name   string
		change func(*look)
		want   []string
	}{
		{"nothing", func(*look) {}, nil},
		{"a partition outlasts its claim only on a lost GPU", func(l *look) {
			l.untilReset = []string{"a 1g.5gb at 0 of GPU-2 on n"}
			l.found.Insert("a 1g.5gb at 0 of GPU-2 on n", "a 1g.5gb at 0 of GPU-1 on n")
		}, []string{"of no claim: a 1g.5gb at 0 of GPU-1 on n"}},
		{"a partition is gone", func(l *look) { l.found.Delete("a 1g.5gb at 3 of GPU-2 on n") }, []string{"missing: a 1g.5gb at 3 of GPU-2 on n"}},
		{"a claim ended and left a partition and a record", func(l *look) {
			l.claims = l.claims[:1]
			l.found = healthy().found.Intersection(sets.New("a record on n that claim c2 has gpu-2-mig-1g-5gb-3", "a 1g.5gb at 3 of GPU-2 on n")).Union(sets.New(l.expected(l.claims[0])...))
		}, []string{"of no claim: a 1g.5gb at 3 of GPU-2 on n", "of no claim: a record on n that claim c2 has gpu-2-mig-1g-5gb-3"}},
		{"a container may use more than its share", func(l *look) {
			l.found.Delete("a limit of 10737418240 bytes of GPU-1 for pod p1")
			l.found.Insert("a limit of 21474836480 bytes of GPU-1 for pod p1")
		}, []string{"missing: a limit of 10737418240 bytes of GPU-1 for pod p1", "of no claim: a limit of 21474836480 bytes of GPU-1 for pod p1"}},
		{"a GPU has more shares than memory", func(l *look) { l.claims[2] = claimOf("c3", "p3", "gpu-1", "31Gi") },
			[]string{"given twice: with c3, claims have 44023414784 of the 42949672960 bytes of GPU GPU-1: map[c1:10737418240]"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			l := healthy()
			test.change(l)
			if diff := cmp.Diff(test.want, l.differences()); diff != "" {
				t.Errorf("differences (-want +got):\n%s", diff)
			}
		})
	}
}
