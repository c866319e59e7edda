// Package karpenter115 compares Karpenter's model of GPUs on AWS with the catalog. Its module is
// separate, because Karpenter 1.15 needs a newer Go than the other modules.
package karpenter115

import (
	"maps"
	"slices"
	"testing"

	"github.com/aws/karpenter-provider-aws/pkg/providers/drametadata"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/catalog"
)

// safeShares are the sizes that docs/guides/provisioner.md gives for types on which the model admits too much.
var safeShares = map[string]resource.Quantity{"g5g.metal": resource.MustParse("15Gi")}

func TestTheLargestShareOfTheModelFitsEveryGPU(t *testing.T) {
	policy := catalog.Policy{DriverName: "gpu.nvidia.com", Devices: devicemodel.Policy{NoPartitions: true}}
	for _, name := range slices.Sorted(maps.Keys(drametadata.GPUMetadataByInstanceType)) {
		instanceType, err := catalog.Lookup(name)
		if err != nil {
			t.Fatal(err)
		}
		templates, err := catalog.Templates(instanceType, policy)
		if err != nil {
			t.Fatal(err)
		}

		var published []resource.Quantity
		for _, slice := range templates[0].Slices {
			for _, device := range slice.Devices {
				published = append(published, device.Capacity["memory"].Value)
			}
		}
		model := drametadata.GPUMetadataByInstanceType[name].Devices
		if len(published) != len(model) {
			t.Errorf("%s has %d GPUs, and %d in the model", name, len(published), len(model))
			continue
		}

		for i, memory := range published {
			largest := model[i].Capacity["memory"].Value
			safe, isException := safeShares[name]
			if fits := largest.Cmp(memory) <= 0; fits == isException || safe.Cmp(memory) > 0 {
				t.Errorf("%s: the model admits %s, and the GPU has %s; correct the guide", name, &largest, &memory)
			}
		}
	}
	t.Logf("compared %d instance types", len(drametadata.GPUMetadataByInstanceType))
}
