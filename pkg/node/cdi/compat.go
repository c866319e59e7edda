package cdi

import (
	"slices"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

const (
	// compatHook puts the directory of an image's newer libcuda, from NVIDIA's package cuda-compat,
	// before the node's. That only takes effect when ldcacheHook runs after it.
	compatHook  = "enable-cuda-compat"
	ldcacheHook = "update-ldcache"
)

var consumerBrands = []nvml.BrandType{nvml.BRAND_GEFORCE, nvml.BRAND_GEFORCE_RTX, nvml.BRAND_TITAN, nvml.BRAND_TITAN_RTX}

// needsNodesCUDA says whether an image's newer libcuda would fail on a device: it waits forever for
// an MPS server of the node's version, and it refuses consumer GPUs, which have no partitions.
func (w *Writer) needsNodesCUDA(d Device) bool {
	if d.MPS || !strings.HasPrefix(d.GPU, "GPU-") {
		return d.MPS
	}
	handle, ret := inventory.Handle(w.options.Library, d.GPU)
	if ret != nvml.SUCCESS {
		return false
	}
	brand, ret := handle.GetBrand()
	return ret == nvml.SUCCESS && slices.Contains(consumerBrands, brand)
}

// placeCompatHook keeps compatHook from the containers that need the node's libcuda, and returns the
// claim's common edits. Those reach every container, so they lose the hook if any container must not
// have it. Each other container then gets it once, in own, which are the edits of the devices.
func (w *Writer) placeCompatHook(common *part, devices []Device, own []*part) (*part, error) {
	settled := map[string]bool{}
	for _, d := range devices {
		if w.needsNodesCUDA(d) {
			settled[d.Container] = true
		}
	}
	if len(settled) == 0 {
		return common, nil
	}

	// A device's hooks run after the common ones, so the cache must be updated again.
	hooks := slices.DeleteFunc(slices.Clone(common.edits.Hooks), func(h *specs.Hook) bool {
		return !slices.Contains(h.Args, compatHook) && !slices.Contains(h.Args, ldcacheHook)
	})
	for i, d := range devices {
		if d.GPU == "" || settled[d.Container] {
			continue
		}
		settled[d.Container] = true
		var err error
		if own[i], err = own[i].with(specs.ContainerEdits{Hooks: hooks}); err != nil {
			return nil, err
		}
	}

	edits := common.edits
	edits.Hooks = slices.DeleteFunc(slices.Clone(edits.Hooks), func(h *specs.Hook) bool { return slices.Contains(h.Args, compatHook) })
	return newPart(edits)
}
