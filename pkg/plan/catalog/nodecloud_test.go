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

func TestCloudOfPlace(t *testing.T) {
	for want, names := range map[string][]string{
		"aws":   {"us-east-1", "us-east-1a", "ap-southeast-2b", "us-gov-west-1a", "us-west-2-lax-1a"},
		"azure": {"eastus", "eastus2-1", "southcentralus-3", "westeurope", "germanywestcentral-2", "uksouth"},
		"gcp":   {"us-central1", "us-central1-a", "europe-west4-b", "asia-northeast1-c"},
		"":      {"a", "zone-1", "zone-a", "rack1-2", "west-1", "on-premises", "0", ""},
	} {
		for _, name := range names {
			if got := catalog.CloudOfPlace(name); got != want {
				t.Errorf("%q: %q, want %q", name, got, want)
			}
		}
	}
}
