package catalog

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// cloudSigns are how each cloud marks its nodes: the scheme of spec.providerID, and the domains of
// the labels that its managed Kubernetes writes.
var cloudSigns = []struct {
	cloud, scheme string
	domains       []string
}{
	{"aws", "aws", []string{"eks.amazonaws.com", "karpenter.k8s.aws", "topology.k8s.aws", "topology.ebs.csi.aws.com"}},
	{"azure", "azure", []string{"kubernetes.azure.com", "karpenter.azure.com", "topology.disk.csi.azure.com"}},
	{"gcp", "gce", []string{"cloud.google.com", "topology.gke.io"}},
}

// CloudOfNode says in which of the catalog's clouds a node runs, empty if it does not tell.
func CloudOfNode(node *corev1.Node) string {
	for _, signs := range cloudSigns {
		if strings.HasPrefix(node.Spec.ProviderID, signs.scheme+"://") {
			return signs.cloud
		}
	}
	for _, signs := range cloudSigns {
		for key := range node.Labels {
			for _, domain := range signs.domains {
				if len(key) > len(domain) && key[len(domain)] == '/' && strings.HasPrefix(key, domain) {
					return signs.cloud
				}
			}
		}
	}
	return ""
}
