package kwok

import (
	"fmt"
	"maps"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// unlistedTypes are instance types that Karpenter has and [TypeFile] does not, with the labels of the
// provider for AWS. Prices are made up: spot in zone-c is cheapest, and g5.2xlarge cheaper than g5.xlarge.
func unlistedTypes() (all []object) {
	for _, it := range []struct {
		family, generation, size string
		cpus, gpus               int
		price                    float64
	}{
		{"g4dn", "4", "xlarge", 4, 1, 0.5},
		{"g5", "5", "xlarge", 4, 1, 1.1}, {"g5", "5", "2xlarge", 8, 1, 1}, {"g5", "5", "4xlarge", 16, 1, 1.6}, {"g5", "5", "8xlarge", 32, 1, 2.4},
		{"g5", "5", "16xlarge", 64, 1, 4}, {"g5", "5", "12xlarge", 48, 4, 5.7}, {"g5", "5", "24xlarge", 96, 4, 8}, {"g5", "5", "48xlarge", 192, 8, 16},
	} {
		const domain = "karpenter.k8s.aws/instance-"
		labels := map[string]string{domain + "category": "g", domain + "family": it.family, domain + "generation": it.generation, domain + "gpu-manufacturer": "nvidia"}
		var offerings []object
		for zone, ofZone := range map[string]float64{"zone-c": 1, "zone-d": 1.05} {
			for capacityType, ofType := range map[string]float64{"spot": 0.4, "on-demand": 1} {
				// kwok gives a node the labels of its offering.
				own := map[string]string{corev1.LabelTopologyZone: zone, simulate.CapacityTypeLabel: capacityType}
				maps.Copy(own, labels)
				offerings = append(offerings, object{"Price": it.price * ofZone * ofType, "Requirements": requirements(own)})
			}
		}
		all = append(all, object{
			"name": it.family + "." + it.size, "architecture": "amd64", "operatingSystems": []string{"linux"}, "offerings": offerings,
			"resources": object{"cpu": it.cpus, "memory": fmt.Sprint(it.cpus*3700, "Mi"), "nvidia.com/gpu": it.gpus},
		})
	}
	return all
}
