package report

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/ownership"
)

func TestReplicasInTheTable(t *testing.T) {
	gpu, partition := gpuDevice("gpu-4f3a1b2c", uuidA, "40Gi"), partitionDevice("gpu-0badcafe-mig-1g-5gb-0", uuidB, "1g.5gb", "4864Mi")
	for name, test := range map[string]struct {
		device resourceapi.Device
		// memory is that of a replica, empty if the device has none.
		memory, shares string
		want           []string
	}{
		"time-sliced":        {gpu, "0", "1", []string{"share", "any", "0.25"}},
		"MPS":                {gpu, "10Gi", "1", []string{"share", "10Gi", "0.25"}},
		"by count":           {gpu, "", "1", []string{"share", "-", "0.25"}},
		"all, time-sliced":   {gpu, "0", "4", []string{"whole", "40Gi", "1"}},
		"all, MPS":           {gpu, "10Gi", "4", []string{"whole", "40Gi", "1"}},
		"of a partition":     {partition, "0", "1", []string{"1g.5gb@0 share", "any", "-"}},
		"all of a partition": {partition, "0", "4", []string{"1g.5gb@0", "4864Mi", "-"}},
	} {
		d := *test.device.DeepCopy()
		d.AllowMultipleAllocations, d.Capacity["shares"] = new(true), resourceapi.DeviceCapacity{Value: resource.MustParse("4")}
		claim := &resourceapi.ResourceClaim{UID: "1"}
		result := resourceapi.DeviceRequestAllocationResult{
			Driver: testDriver, Pool: "node-a", Device: d.Name, ShareID: &claim.UID,
			ConsumedCapacity: map[resourceapi.QualifiedName]resource.Quantity{"shares": resource.MustParse(test.shares)},
		}
		if test.memory == "" {
			delete(d.Capacity, "memory")
		} else {
			each := resource.MustParse(test.memory)
			result.ConsumedCapacity["memory"] = each
			d.Capacity["memory"] = resourceapi.DeviceCapacity{Value: d.Capacity["memory"].Value, RequestPolicy: &resourceapi.CapacityRequestPolicy{Default: &each}}
		}
		claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{result}}}
		published := ownership.NewPublished(testDriver, []*resourceapi.ResourceSlice{sliceOf("node-a", d)})
		v := View{hardware: newHardware(published), owners: published.Held([]*resourceapi.ResourceClaim{claim})}
		h := newHolds(v, v.owners, noon)[0]
		if diff := cmp.Diff(test.want, []string{h.part, h.memory, h.gpus}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
