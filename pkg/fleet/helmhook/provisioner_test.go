package helmhook

import (
	"context"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
)

var karpenter = schema.GroupVersion{Group: "karpenter.sh", Version: "v1"}

func TestAnUninstallLeavesNoMachineThatKarpenterWouldKeep(t *testing.T) {
	claim := func(name string, labels map[string]string) client.Object {
		object := &unstructured.Unstructured{}
		object.SetGroupVersionKind(karpenter.WithKind("NodeClaim"))
		object.SetName(name)
		object.SetLabels(labels)
		return object
	}
	reserved := claim("reserved", map[string]string{"apportion.dev/nodeclaim": "true", "apportion.dev/reserved": "true"})
	released, foreign := claim("released", map[string]string{"apportion.dev/nodeclaim": "true"}), claim("foreign", nil)
	pauses := &corev1.ConfigMap{Namespace: "system", Name: "apportion-provisioner-pauses"}
	r := newRelease(t, interceptor.Funcs{}, reserved, released, foreign, pauses)
	must(t, r.PostDelete(t.Context()))
	for object, want := range map[client.Object]bool{reserved: false, released: true, foreign: true, pauses: false} {
		if got := exists(t, r, object); got != want {
			t.Errorf("%s exists: %t, want %t", object.GetName(), got, want)
		}
	}
}

func TestAnUninstallNeedsNoKarpenter(t *testing.T) {
	r := newRelease(t, interceptor.Funcs{DeleteAllOf: func(ctx context.Context, api client.WithWatch, object client.Object, options ...client.DeleteAllOfOption) error {
		if kind := object.GetObjectKind().GroupVersionKind(); kind.Group == karpenter.Group {
			return &meta.NoKindMatchError{GroupKind: kind.GroupKind()}
		}
		return api.DeleteAllOf(ctx, object, options...)
	}})
	must(t, r.PostDelete(t.Context()))
}
