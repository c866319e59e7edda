package deviceset

import resourceapi "k8s.io/api/resource/v1"

// Alternatives returns what may be allocated for a request, in one form: its subrequests, or itself as
// the only one, without a name.
func Alternatives(request *resourceapi.DeviceRequest) []resourceapi.DeviceSubRequest {
	e := request.Exactly
	if e == nil || len(request.FirstAvailable) > 0 {
		return request.FirstAvailable
	}
	return []resourceapi.DeviceSubRequest{{
		DeviceClassName: e.DeviceClassName, Selectors: e.Selectors, AllocationMode: e.AllocationMode, Count: e.Count, Tolerations: e.Tolerations, Capacity: e.Capacity,
	}}
}
