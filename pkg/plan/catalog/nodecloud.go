package catalog

import (
	"regexp"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
)

// compass is how the names of regions give a direction.
const compass = `(?:north|south|east|west|central)+`

// cloudSigns are how each cloud marks its nodes: the scheme of spec.providerID, the domains of the
// labels that its managed Kubernetes writes, and the names of its regions and zones.
var cloudSigns = []struct {
	cloud, scheme string
	domains       []string
	places        *regexp.Regexp
}{
	{
		AWS, "aws", []string{"eks.amazonaws.com", "karpenter.k8s.aws", "topology.k8s.aws", "topology.ebs.csi.aws.com"},
		regexp.MustCompile(`^[a-z]{2}(?:-gov)?-` + compass + `-[0-9]+(?:[a-z]|-.+)?$`),
	},
	{
		Azure, "azure", []string{"kubernetes.azure.com", "karpenter.azure.com", "topology.disk.csi.azure.com"},
		regexp.MustCompile(`^(?:` + compass + `(?:us|europe|asia|india)|(?:australia|brazil|canada|chile|france|germany|indonesia|israel|italy|japan|korea|` +
			`malaysia|mexico|newzealand|norway|poland|qatar|southafrica|spain|sweden|switzerland|uae|uk)` + compass + `)[0-9]?(?:-[0-9])?$`),
	},
	{
		GCP, "gce", []string{"cloud.google.com", "topology.gke.io"},
		regexp.MustCompile(`^(?:africa|asia|australia|europe|me|northamerica|southamerica|us)-` + compass + `[0-9]+(?:-[a-z0-9]+)?$`),
	},
}

// CloudOfPlace says which of the catalog's clouds has regions or zones with names of this form,
// empty for any other name.
func CloudOfPlace(name string) string {
	for _, signs := range cloudSigns {
		if signs.places.MatchString(name) {
			return signs.cloud
		}
	}
	return ""
}

// InOtherCloud says whether a region or zone is unmistakably not in one of the catalog's clouds.
func InOtherCloud(cloud, place string) bool {
	if _, public := clouds[cloud]; !public {
		return false
	}
	of := CloudOfPlace(place)
	return of != "" && of != cloud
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
	return cloudOfType()[node.Labels[corev1.LabelInstanceTypeStable]]
}

var cloudOfType = sync.OnceValue(func() map[string]string {
	byName := map[string]string{}
	for _, t := range Types() {
		byName[t.Name] = t.Cloud
	}
	return byName
})
