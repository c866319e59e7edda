package deviceset

import (
	resourceapi "k8s.io/api/resource/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// NotReadyReason is the value of a driver's taint [devicemodel.TaintNotReady], and empty for any other taint.
func NotReadyReason(driver string, taint resourceapi.DeviceTaint) fleet.Reason {
	if taint.Key != driver+"/"+devicemodel.TaintNotReady {
		return ""
	}
	return fleet.Reason(taint.Value)
}
