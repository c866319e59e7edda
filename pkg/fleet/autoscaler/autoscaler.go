// Package autoscaler finds cluster-autoscaler.
package autoscaler

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
)

// Status is the name of the ConfigMap that cluster-autoscaler keeps in its own namespace.
const Status = "cluster-autoscaler-status"

// Scope says where [Find] looks.
type Scope int

const (
	// SystemNamespaces are those in which no tenant can create a ConfigMap, and so block an operation.
	SystemNamespaces Scope = iota
	// AllNamespaces adds the others, if the caller may list their ConfigMaps.
	AllNamespaces
)

// Find returns the namespace of cluster-autoscaler. It is empty if none is found.
func Find(ctx context.Context, core typedcorev1.ConfigMapsGetter, scope Scope) (string, error) {
	for _, namespace := range []string{metav1.NamespaceSystem, "openshift-machine-api"} {
		_, err := core.ConfigMaps(namespace).Get(ctx, Status, metav1.GetOptions{})
		if err == nil {
			return namespace, nil
		}
		// Outside OpenShift, nobody needs a permission for the second namespace.
		optional := apierrors.IsForbidden(err) && namespace != metav1.NamespaceSystem
		if !apierrors.IsNotFound(err) && !optional {
			return "", err
		}
	}
	if scope == SystemNamespaces {
		return "", nil
	}

	all, err := core.ConfigMaps(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: "metadata.name=" + Status})
	if apierrors.IsForbidden(err) {
		return "", nil
	}
	if err != nil || len(all.Items) == 0 {
		return "", err
	}
	return all.Items[0].Namespace, nil
}
