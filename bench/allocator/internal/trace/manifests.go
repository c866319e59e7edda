package trace

import (
	"fmt"
	"math/rand/v2"

	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate"
)

type object = map[string]any

// price is a made-up price based on the GPUs' memory, give or take a third.
func price(random *rand.Rand, t catalog.InstanceType) float64 {
	return float64(t.GPUs) * float64(t.Product.Memory.TotalMiB>>10) * float64(4+random.IntN(5)) / 100
}

// Priced is a trace with several instance types, whose prices differ from seed to seed.
func Priced(seed uint64) (*simulate.Input, error) {
	random := rand.New(rand.NewPCG(seed, 1))
	return withTypes(arrivals(seed, Pods), func(t catalog.InstanceType) float64 { return price(random, t) },
		"g6.4xlarge", "g6.12xlarge", "g6.48xlarge", "g6e.4xlarge", "g6e.12xlarge", "g6e.48xlarge", "p5.4xlarge", machineType)
}

// PricedCatalog is a file of instance types that covers the whole catalog.
func PricedCatalog() any {
	random := rand.New(rand.NewPCG(0, 1))
	var types []object
	for _, t := range catalog.Types() {
		types = append(types, object{"name": t.Name, "price": price(random, t)})
	}
	return object{"instanceTypes": types}
}

// Objects returns the manifests of that many pods and their claims.
func Objects(pods int) (all []any) {
	in := arrivals(0, pods)
	for i, pod := range in.Pods {
		claim := in.Claims[i]
		pod.APIVersion, pod.Kind, claim.APIVersion, claim.Kind = "v1", "Pod", "resource.k8s.io/v1", "ResourceClaim"
		all = append(all, claim, pod)
	}
	return all
}

// Deployments returns a Deployment manifest for each kind of pod, with that many pods in total.
func Deployments(pods int) (all []any) {
	for i, k := range kinds() {
		meta := object{"name": fmt.Sprint("kind-", i)}
		all = append(all, object{
			"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate", "metadata": meta,
			"spec": object{"spec": object{"devices": object{"requests": []any{k.request}}}},
		}, object{
			"apiVersion": "apps/v1", "kind": "Deployment", "metadata": meta,
			"spec": object{"replicas": pods * k.often / 100, "template": object{"spec": object{
				"containers":     []object{{"name": "main", "resources": object{"requests": object{"cpu": "2", "memory": "8Gi"}}}},
				"resourceClaims": []object{{"name": "gpu", "resourceClaimTemplateName": meta["name"]}},
			}}},
		})
	}
	return all
}
