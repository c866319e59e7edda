package helmhook

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// deleteLaunches deletes the provisioner's pauses, and the NodeClaims that it has not released: Karpenter
// would keep their machines until they expire. It removes the others itself once they are empty.
func (r Release) deleteLaunches(ctx context.Context) error {
	claim := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "karpenter.sh/v1", "kind": "NodeClaim"}}
	err := r.API.DeleteAllOf(ctx, claim, client.MatchingLabels{"apportion.dev/nodeclaim": "true", "apportion.dev/reserved": "true"})
	if client.IgnoreNotFound(err) != nil && !meta.IsNoMatchError(err) {
		return fmt.Errorf("delete the provisioner's reserved NodeClaims: %w", err)
	}
	pauses := &corev1.ConfigMap{Namespace: r.Namespace, Name: "apportion-provisioner-pauses"}
	if err := r.API.Delete(ctx, pauses); client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("delete ConfigMap %s: %w", pauses.Name, err)
	}
	return nil
}
