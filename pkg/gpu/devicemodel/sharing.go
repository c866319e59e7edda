package devicemodel

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// SharingPolicy is what an administrator decides about shares of a GPU and of its
// partitions.
type SharingPolicy struct {
	// MaxShares is how many shares one device can have at once, 0 for as many as its memory has
	// room for. It is published as the capacity "shares", so that the scheduler enforces it.
	MaxShares int
	// MinMemory is the least memory that a share may take, in bytes, 0 for 1 MiB.
	// The scheduler does not know it (see [Device.CheckShare]).
	MinMemory int64
	// ReservedMemory is taken off the published memory of a whole GPU, in bytes: no
	// share gets it, while a claim for the GPU without an amount may use it. A GPU that has
	// no more than that is published without memory, and not shared.
	ReservedMemory int64
	// Disabled is true where sharing is not offered: devices are then exclusive.
	Disabled bool
	// Replicas is how many claims that name no amounts share a device, as that many pods do under
	// NVIDIA's device plugin. With 0 or 1 such a claim gets the whole device. It applies to whole
	// GPUs, and under [MIGStrategySingle] with time-slicing to the partitions that serve [ResourceGPU].
	Replicas int
	// Strategy is how replicas share a GPU; empty means [StrategyTimeSlicing].
	Strategy SharingStrategy
	// Rename is true where replicas serve [ResourceSharedGPU] in place of [ResourceGPU].
	Rename bool
}

// ProductPolicy is the sharing policy of some products.
type ProductPolicy struct {
	// Product is a product name in any case, also with the patterns of path.Match
	// ("NVIDIA H100*").
	Product string
	SharingPolicy
}

// sharingOf returns the policy for a GPU: that of the first matching product, else the default.
// Policies are not merged.
func (p Policy) sharingOf(gpu inventory.GPU) SharingPolicy {
	sharing := p.Sharing
	for _, product := range p.Products {
		if isProduct(gpu, product.Product) {
			sharing = product.SharingPolicy
			break
		}
	}
	sharing.Disabled = sharing.Disabled || p.NoShares
	return sharing
}

// leastUnifiedMemory catches an amount whose unit is missing.
const leastUnifiedMemory = 1 << 30

// memoryOf returns the memory of a GPU in bytes, nil if it is unknown. A reading that failed never
// gets the stated amount, because that GPU may have much less.
func (p Policy) memoryOf(gpu inventory.GPU) *uint64 {
	if gpu.MemoryBytes == nil && gpu.UnifiedMemory && p.UnifiedMemory >= leastUnifiedMemory {
		return new(uint64(p.UnifiedMemory))
	}
	return gpu.MemoryBytes
}

// isProduct says whether a GPU's product has a name, or matches a pattern. A name without the product's
// first word, such as L4 or A100 80GB, matches by whole words in their order.
func isProduct(gpu inventory.GPU, pattern string) bool {
	pattern, product := strings.ToLower(strings.TrimSpace(pattern)), strings.ToLower(gpu.ProductName)
	if matched, err := path.Match(pattern, product); product == pattern || err == nil && matched {
		return true
	}

	isGap := func(r rune) bool { return r == ' ' || r == '-' }
	wanted, words := strings.FieldsFunc(pattern, isGap), strings.FieldsFunc(product, isGap)
	if len(wanted) == 0 || len(words) == 0 || wanted[0] == words[0] {
		return len(wanted) > 0 && slices.Equal(wanted, words)
	}
	for _, word := range words {
		if len(wanted) > 0 && word == wanted[0] {
			wanted = wanted[1:]
		}
	}
	return len(wanted) == 0
}

func (p Policy) validateSharing() error {
	errs := []error{p.Sharing.validate("sharing policy")}
	if p.UnifiedMemory != 0 && p.UnifiedMemory < leastUnifiedMemory {
		errs = append(errs, fmt.Errorf("the unified memory of %d bytes is less than 1Gi; specify an amount with its unit, such as 96Gi", p.UnifiedMemory))
	}
	for _, product := range p.Products {
		what := fmt.Sprintf("sharing policy of product %q", product.Product)
		if strings.TrimSpace(product.Product) == "" {
			errs = append(errs, errors.New(what+": specify a product name (NVIDIA L4, or a pattern such as *T4*)"))
		}
		if _, err := path.Match(product.Product, ""); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w; specify a product name (NVIDIA L4, or a pattern such as *T4*)", what, err))
		}
		errs = append(errs, product.validate(what))
	}
	return errors.Join(errs...)
}

func (s SharingPolicy) validate(what string) error {
	var errs []error
	if s.MaxShares < 0 {
		errs = append(errs, fmt.Errorf("%s: the number of shares %d is negative; specify 0 for no limit", what, s.MaxShares))
	}
	if s.MinMemory < 0 {
		errs = append(errs, fmt.Errorf("%s: the smallest share's memory of %d bytes is negative", what, s.MinMemory))
	}
	if s.ReservedMemory < 0 {
		errs = append(errs, fmt.Errorf("%s: the memory of %d bytes that is held back is negative", what, s.ReservedMemory))
	}
	if err := s.validateReplicas(); err != nil {
		errs = append(errs, fmt.Errorf("%s: %w", what, err))
	}
	if s.Disabled && s.Replicas > 1 {
		errs = append(errs, fmt.Errorf("%s: %d replicas require sharing, which is disabled; enable sharing or remove the replicas", what, s.Replicas))
	}
	return errors.Join(errs...)
}
