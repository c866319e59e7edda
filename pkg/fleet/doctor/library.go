package doctor

import (
	"fmt"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// warnOfMissedLibraries warns of each pod that started while its node had no usable memory
// library. Such a pod stays unlimited after the file has arrived.
func (f *Findings) warnOfMissedLibraries(claims []resourceapi.ResourceClaim, driver string) {
	for _, claim := range claims {
		for _, device := range claim.Status.Devices {
			if device.Driver != driver || !meta.IsStatusConditionFalse(device.Conditions, fleet.ConditionMemoryLibrary) {
				continue
			}

			// A pool is named after its node.
			for _, pod := range claim.Status.ReservedFor {
				f.warnOfNode(device.Pool, fmt.Sprintf(
					"Unlimited: pod %s/%s started without the memory library; recreate the pod once the node has the library", claim.Namespace, pod.Name))
			}
			break // One warning covers all containers of the pod.
		}
	}
}
