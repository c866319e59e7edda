// Package assume fills in what a question about GPUs leaves open, so that the CLI and the map plan alike.
// A function that adds something returns a warning. None changes an instance type in place.
package assume

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/util/display"
)

// VolumeClaims adds the volume claims that pending pods name and the input lacks. One whose volume
// is missing counts as not bound yet.
func VolumeClaims(in *simulate.Input) (warnings []string) {
	volumes, claims := sets.New[string](), map[types.NamespacedName]int{}
	for _, volume := range in.Volumes {
		volumes.Insert(volume.Name)
	}
	for i, claim := range in.VolumeClaims {
		claims[types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name}] = i
	}
	var assumed []string
	for _, pod := range in.Pods {
		for _, volume := range pod.Spec.Volumes {
			if volume.PersistentVolumeClaim == nil || !simulate.Pending(pod) {
				continue
			}
			name := types.NamespacedName{Namespace: pod.Namespace, Name: volume.PersistentVolumeClaim.ClaimName}
			standIn := &corev1.PersistentVolumeClaim{Namespace: name.Namespace, Name: name.Name}
			switch i, exists := claims[name]; {
			case !exists:
				claims[name] = len(in.VolumeClaims)
				in.VolumeClaims = append(in.VolumeClaims, standIn)
			case in.VolumeClaims[i].Spec.VolumeName != "" && !volumes.Has(in.VolumeClaims[i].Spec.VolumeName):
				in.VolumeClaims[i] = standIn
			default:
				continue
			}
			assumed = append(assumed, name.String())
		}
	}
	if len(assumed) == 0 {
		return nil
	}
	return []string{"Assumed to be usable on any node, as the claim or its volume is not among the files: PersistentVolumeClaim " + display.Some(assumed, 3)}
}

// Channels says whether new nodes offer IMEX channels. The chart has their class only if they do.
func Channels(classes []*resourceapi.DeviceClass, files *manifests.Objects, cluster bool) (offered bool, warnings []string) {
	offered = slices.ContainsFunc(slices.Concat(classes, files.Classes), func(c *resourceapi.DeviceClass) bool { return c.Name == computedomain.Class })
	switch {
	case offered || !files.HasComputeDomains():
		return offered, nil
	case cluster:
		return false, []string{"Apportion serves no ComputeDomains in this cluster: set the chart value computeDomains.enabled"}
	}
	return true, []string{"New nodes are assumed to offer the channels of ComputeDomains, which needs the chart value computeDomains.enabled"}
}
