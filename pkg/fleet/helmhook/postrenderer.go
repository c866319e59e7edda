package helmhook

import appsv1 "k8s.io/api/apps/v1"

// Annotations of the kubelet plugin's DaemonSet. They have checksums of what the chart rendered, before
// any post-renderer patched it.
const (
	// podsChecksum covers the pod template.
	podsChecksum = "apportion.dev/pods-checksum"
	// placementChecksum covers its nodeSelector, affinity and tolerations.
	placementChecksum = "apportion.dev/placement-checksum"
)

// rendersAsBefore reports whether the target leaves alone the part of a running DaemonSet that a checksum
// covers. The hook never sees a post-renderer's patches, so it expects the same patches as last time.
// If the result is false, only a comparison of the DaemonSets can tell.
func (t Target) rendersAsBefore(live *appsv1.DaemonSet, checksum string) bool {
	// The operator applies the GPUFleet to its DaemonSets, and no post-renderer reaches them.
	if t.Fleet != nil || isOperators(live) {
		return false
	}

	next := t.Templates.Plugin
	if next.Annotations[checksum] == "" || next.Annotations[checksum] != live.Annotations[checksum] {
		return false
	}
	return !mayUndoEdit(live, next)
}

// mayUndoEdit reports whether somebody has edited the pods of live where the installer would write next.
func mayUndoEdit(live, next *appsv1.DaemonSet) bool {
	for field, values := range map[string]map[string]string{"labels": next.Spec.Template.Labels, "annotations": next.Spec.Template.Annotations} {
		for key := range values {
			if setByOthers(live, "spec", "template", "metadata", field, key) {
				return true
			}
		}
	}
	return setByOthers(live, "spec", "template", "spec")
}
