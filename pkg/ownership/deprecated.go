package ownership

import resourceapi "k8s.io/api/resource/v1"

// Held returns the owners of a driver's devices according to allocated claims.
//
// Deprecated: Use [NewPublished] and [Published.Held], which read the slices only once.
func Held(claims []*resourceapi.ResourceClaim, resourceSlices []*resourceapi.ResourceSlice, driver string) []Owner {
	return NewPublished(driver, resourceSlices).Held(claims)
}
