package plantest

import (
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// Requests are those of one claim. They get their names when a pod is added.
type Requests []resourceapi.DeviceRequest

func exactly(class string, count int) Requests {
	return Requests{{Exactly: &resourceapi.ExactDeviceRequest{
		DeviceClassName: class, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: int64(count),
	}}}
}

// GPUs asks for whole GPUs.
func GPUs(count int) Requests { return exactly(Driver, count) }

// Share asks for an amount of a GPU's memory, such as "10Gi".
func Share(memory string) Requests {
	r := GPUs(1)
	r[0].Exactly.Capacity = &resourceapi.CapacityRequirements{
		Requests: map[resourceapi.QualifiedName]resource.Quantity{devicemodel.CapacityMemory: resource.MustParse(memory)},
	}
	return r
}

// SpreadShare is [Share] for a pod with the annotation that spreads it.
func SpreadShare(memory string) Requests {
	r := Share(memory)
	gpurequest.Spread(&r[0])
	return r
}

// Partition asks for a partition of a profile, such as "1g.10gb".
func Partition(profile string) Requests {
	r := exactly("mig.apportion.dev", 1)
	expression := fmt.Sprintf("device.attributes[%q].%s == %q", Driver, devicemodel.AttributeProfile, profile)
	r[0].Exactly.Selectors = []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: expression}}}
	return r
}

// AdminAccess asks to see one GPU, and takes nothing of it.
func AdminAccess() Requests {
	r := Share("0")
	r[0].Exactly.Capacity.Requests[devicemodel.CapacityShares] = resource.MustParse("0")
	r[0].Exactly.AdminAccess = new(true)
	return r
}

// All asks for all of these in one claim.
func All(requests ...Requests) Requests { return slices.Concat(requests...) }

// FirstAvailable asks for the first of these that can be had.
func FirstAvailable(alternatives ...Requests) Requests {
	var request resourceapi.DeviceRequest
	for i, alternative := range All(alternatives...) {
		e := alternative.Exactly
		request.FirstAvailable = append(request.FirstAvailable, resourceapi.DeviceSubRequest{
			Name: fmt.Sprintf("choice-%d", i+1), DeviceClassName: e.DeviceClassName, Selectors: e.Selectors,
			AllocationMode: e.AllocationMode, Count: e.Count, Capacity: e.Capacity,
		})
	}
	return Requests{request}
}

// spec names the requests gpu, gpu-2 and so on.
func (r Requests) spec() resourceapi.ResourceClaimSpec {
	named := slices.Clone(r)
	for i := range named {
		named[i].Name = "gpu"
		if i > 0 {
			named[i].Name = fmt.Sprintf("gpu-%d", i+1)
		}
	}
	return resourceapi.ResourceClaimSpec{Devices: resourceapi.DeviceClaim{Requests: named}}
}
