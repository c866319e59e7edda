package memoryquota

import (
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// claimCount is Kubernetes' key for the number of claims.
const claimCount = "count/resourceclaims.resource.k8s.io"

// DeviceQuotas are the quotas of a namespace as Kubernetes itself enforces them, after the webhook.
// If they are going to refuse a claim, Apportion need not count its memory, nor have it tried again
// when memory becomes free. If that prediction is wrong, no quota is exceeded, because a claim is
// checked again when it is allocated.
type DeviceQuotas struct {
	// Installation is nil in a namespace without a quota on memory, where nothing is predicted.
	Installation *gpurequest.Installation
	Quotas       []corev1.ResourceQuota
}

// Refuse reports whether they have no room for a new claim.
func (d DeviceQuotas) Refuse(spec resourceapi.ResourceClaimSpec) bool {
	if d.Installation == nil {
		return false
	}

	requested := map[corev1.ResourceName]int64{claimCount: 1}
	for _, request := range spec.Devices.Requests {
		// Of a request's alternatives, the largest counts for each class.
		most := map[string]int64{}
		for _, way := range gpurequest.Choices(request) {
			most[way.DeviceClassName] = max(most[way.DeviceClassName], gpurequest.MostDevices(way))
		}
		for class, count := range most {
			for _, key := range d.Installation.QuotaKeys(class) {
				requested[key] += count
			}
		}
	}

	for _, quota := range d.Quotas {
		for key, count := range requested {
			hard, limited := quota.Status.Hard[key]
			used := quota.Status.Used[key]
			if limited && !gpurequest.IsScoped(quota.Spec) && hard.CmpInt64(used.Value()+count) < 0 {
				return true
			}
		}
	}
	return false
}

// RefusePod reports whether they have no room for the only claim of a pod. Of several claims, some
// may be stored and counted already.
func (d DeviceQuotas) RefusePod(pod *corev1.Pod, templates Templates) bool {
	if len(pod.Spec.ResourceClaims) != 1 || pod.Spec.ResourceClaims[0].ResourceClaimTemplateName == nil {
		return false
	}
	template := templates(*pod.Spec.ResourceClaims[0].ResourceClaimTemplateName)
	return template != nil && d.Refuse(template.Spec.Spec)
}
