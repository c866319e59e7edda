package catalog_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/catalog"
)

func TestCloudOfNode(t *testing.T) {
	for _, test := range []struct{ providerID, label, want string }{
		{"aws:///us-east-1a/i-0123", "", "aws"},
		{"gce://project/us-central1-a/node", "", "gcp"},
		{"azure:///subscriptions/s/resourceGroups/g", "eks.amazonaws.com/nodegroup", "azure"},
		{"", "cloud.google.com/gke-nodepool", "gcp"},
		{"kind://docker/kind/worker", "cloud.google.com.example.org/pool", ""},
	} {
		node := &corev1.Node{Spec: corev1.NodeSpec{ProviderID: test.providerID}}
		node.Labels = map[string]string{test.label: "x"}
		if got := catalog.CloudOfNode(node); got != test.want {
			t.Errorf("%+v: %q", test, got)
		}
	}
}
