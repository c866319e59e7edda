package rollout

import fleet "apportion.dev/apportion/api/fleet/v1alpha1"

// Unprotect ends the protection from scale-down for a kubelet plugin that has left the node. It leaves a
// site's own annotation alone.
func (n *Node) Unprotect() {
	if n.Object.Annotations[fleet.AnnotationProtected] != "" {
		delete(n.Object.Annotations, fleet.AnnotationNoScaleDown)
		delete(n.Object.Annotations, fleet.AnnotationProtected)
	}
}
