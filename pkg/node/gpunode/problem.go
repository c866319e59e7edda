package gpunode

import fleet "apportion.dev/apportion/api/fleet/v1alpha1"

// Problem is why a stage is not OK. The zero value means no problem.
type Problem struct {
	Reason  fleet.Reason
	Message string
}
