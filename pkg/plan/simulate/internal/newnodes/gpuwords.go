package newnodes

import (
	"regexp"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/gpu/nodelabels"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
)

// Administrators often name the GPU in a label of their own, such as gpu-type=a100. A plan asks for
// such a label like any other of theirs, but only on nodes with that GPU.
var (
	gpuKey    = regexp.MustCompile(`(?i)gpu|accelerator|nvidia`)
	gpuModel  = regexp.MustCompile(`^(g?[bh][0-9]00|[apv]100|a800|a10g?|a16|a[34]0|h20|l4|l40s?|t4g?|k80|p40?|m60)$`)
	gpuMemory = regexp.MustCompile(`^[0-9]+gb$`)
)

// ValuesNamingGPU returns those of a label's selected values that name the type's GPU. applies is
// false unless it is an administrator's label that the type does not list, and all values name a GPU.
func ValuesNamingGPU(it *model.InstanceType, key string, selected []string) (values []string, applies bool) {
	product := it.Labels[nodelabels.Product]
	if _, listed := it.Labels[key]; listed || len(product) != 1 || len(selected) == 0 || catalog.Managed(key) || !gpuKey.MatchString(key) {
		return nil, false
	}
	ownModel, ownMemory := wordOf(product[0], gpuModel), wordOf(product[0], gpuMemory)
	for _, value := range selected {
		model, memory := wordOf(value, gpuModel), wordOf(value, gpuMemory)
		if model == "" {
			return nil, false
		}
		// A10G and T4G often go by the names of the products that they are variants of.
		if (ownModel == model || ownModel == model+"g") && (memory == ownMemory || memory == "" || ownMemory == "") {
			values = append(values, value)
		}
	}
	return values, true
}

// wordOf returns the first word of a label's value that matches, in lower case.
func wordOf(value string, pattern *regexp.Regexp) string {
	words := strings.FieldsFunc(strings.ToLower(value), func(r rune) bool { return strings.ContainsRune("-_.", r) })
	if i := slices.IndexFunc(words, pattern.MatchString); i >= 0 {
		return words[i]
	}
	return ""
}

// NamesGPUs says whether a label is about GPUs, by its key.
func NamesGPUs(key string) bool { return gpuKey.MatchString(key) }
