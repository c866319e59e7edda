package fakegpu

import (
	"slices"

	"apportion.dev/apportion/pkg/gpu/products"
)

// SetMIGShape gives a GPU other MIG profiles and placements than its product has. The GPU must have no
// partitions.
func (m *Machine) SetMIGShape(id string, mig products.MIG) error {
	return m.administer(id, func(v gpuView) error {
		if len(v.Instances) > 0 {
			return inputErrorf("GPU %s still has MIG instances: destroy them first", v.uuid)
		}

		v.MIG = cloneShape(&mig)
		if err := v.shapedProduct().Validate(); err != nil {
			return inputErrorf("GPU %s: %v", v.uuid, err)
		}
		return nil
	})
}

func (g *gpu) shapedProduct() *Product {
	if g.MIG == nil {
		return knownProduct(g.Product)
	}

	product := *knownProduct(g.Product)
	product.MIG = g.MIG
	return &product
}

// keepFourSlices is for an RTX PRO 6000 on which 0.10.0 made partitions. That release gave it four memory
// slices. The GPU keeps them, because the records of claims name the places of their partitions.
func (g *gpu) keepFourSlices() {
	const factor = 3
	if g.Product != "rtx-pro-6000-96gb" || g.MIG != nil || len(g.Instances) == 0 || g.Instances[0].Placement.Size%factor == 0 {
		return
	}

	g.MIG = cloneShape(knownProduct(g.Product).MIG)
	g.MIG.MemorySlices /= factor
	for i := range g.MIG.Profiles {
		placements := &g.MIG.Profiles[i].Placements
		placements.Size /= factor
		for j := range placements.Starts {
			placements.Starts[j] /= factor
		}
	}
}

func cloneShape(mig *products.MIG) *products.MIG {
	if mig == nil {
		return nil
	}

	clone := *mig
	clone.Profiles = slices.Clone(mig.Profiles)
	for i := range clone.Profiles {
		clone.Profiles[i].Placements.Starts = slices.Clone(mig.Profiles[i].Placements.Starts)
	}
	return &clone
}
