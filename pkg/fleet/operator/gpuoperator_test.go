package operator

import (
	"context"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// twoPolicies lists, in the order of their names, an ignored ClusterPolicy and the one in force.
type twoPolicies struct{ client.Reader }

func (twoPolicies) List(_ context.Context, into client.ObjectList, _ ...client.ListOption) error {
	list := into.(*unstructured.UnstructuredList)
	if list.GetKind() != "ClusterPolicyList" {
		return nil
	}
	return list.UnmarshalJSON([]byte(`{"kind": "ClusterPolicyList", "items": [
		{"kind": "ClusterPolicy", "metadata": {"name": "cluster-policy"}, "spec": {}, "status": {"state": "ignored"}},
		{"kind": "ClusterPolicy", "metadata": {"name": "gpu-cluster-policy"}, "spec": {"devicePlugin": {"enabled": false}}, "status": {"state": "ready"}}]}`))
}

func TestTheOperatorSkipsAnIgnoredClusterPolicy(t *testing.T) {
	var g gpuOperator
	if err := g.read(t.Context(), twoPolicies{}); err != nil {
		t.Fatal(err)
	}
	if g.settingsOf(&corev1.Node{}).DevicePlugin {
		t.Error("the operator takes the device plugin for enabled, and doctor and preflight for disabled")
	}
}
