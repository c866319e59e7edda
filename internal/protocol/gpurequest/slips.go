package gpurequest

import (
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"
)

// Choices returns a request's alternatives, or the request as its only one.
func Choices(r resourceapi.DeviceRequest) []resourceapi.DeviceSubRequest {
	if e := r.Exactly; e != nil {
		return []resourceapi.DeviceSubRequest{{DeviceClassName: e.DeviceClassName, Selectors: e.Selectors, AllocationMode: e.AllocationMode, Count: e.Count, Capacity: e.Capacity}}
	}
	return r.FirstAvailable
}

// Amount returns what a request asks of one of the driver's capacities, and whether it names it.
func Amount(r resourceapi.DeviceSubRequest, driver, capacity string) (int64, bool) {
	for _, name := range []string{capacity, driver + "/" + capacity} {
		if amount, named := ptr.Deref(r.Capacity, resourceapi.CapacityRequirements{}).Requests[resourceapi.QualifiedName(name)]; named {
			return amount.Value(), true
		}
	}
	return 0, false
}

// Slips warns of what is valid in a hand-written claim, but cannot be meant.
func (in *Installation) Slips(claim resourceapi.DeviceClaim) (warnings []string) {
	driver := in.Class.Name
	for _, request := range claim.Requests {
		for _, choice := range Choices(request) {
			if !selectsDriver(in.classes[choice.DeviceClassName], driver) {
				continue
			}

			memory, hasMemory := Amount(choice, driver, "memory")
			percent, _ := Amount(choice, driver, "computePercent")
			if memory > 0 && memory < mebibyte {
				warnings = append(warnings, fmt.Sprintf("request %s asks for %d bytes of memory: add a unit, such as %[2]dMi", request.Name, memory))
			}
			if percent > 0 && !hasMemory {
				warnings = append(warnings, fmt.Sprintf("request %s has computePercent without memory, so it holds a whole GPU unless that has replicas: add memory", request.Name))
			}
		}
	}
	return slices.Compact(warnings)
}
