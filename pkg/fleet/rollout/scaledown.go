package rollout

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// protect keeps cluster-autoscaler from a node with pods of the device plugin. It books no device for
// those, so it would move them all to one GPU that is free under DRA.
func (n *Node) protect() {
	switch {
	case n.Status.Migration == "": // Nothing is known, so nothing changes.
	case !n.Status.HeldWithoutClaims && n.Status.Migration != fleet.MigrationDraining:
		n.Unprotect()
	case n.Object.Annotations[fleet.AnnotationNoScaleDown] != "true":
		metav1.SetMetaDataAnnotation(&n.Object.ObjectMeta, fleet.AnnotationNoScaleDown, "true")
		n.Object.Annotations[fleet.AnnotationProtected] = "true"
	}
}

// Unprotect lets cluster-autoscaler remove the node again, unless somebody else has forbidden that.
func (n *Node) Unprotect() {
	if n.Object.Annotations[fleet.AnnotationProtected] != "" {
		delete(n.Object.Annotations, fleet.AnnotationNoScaleDown)
		delete(n.Object.Annotations, fleet.AnnotationProtected)
	}
}
