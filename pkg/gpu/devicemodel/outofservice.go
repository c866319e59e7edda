package devicemodel

import (
	"slices"
	"strings"
	"unicode"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// OutOfServiceAnnotation is the key of a Node's annotation with the GPUs that take no new claims,
// separated by commas. An administrator sets and removes it.
const OutOfServiceAnnotation = "apportion.dev/out-of-service"

// OutOfService returns the entries of [OutOfServiceAnnotation] among a Node's annotations.
func OutOfService(annotations map[string]string) []string {
	return SplitEntries(annotations[OutOfServiceAnnotation])
}

// SplitEntries splits a list of GPUs at each character that no name or PCI address has.
func SplitEntries(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-:.", r)
	})
}

// IsOutOfService reports whether an entry of [OutOfServiceAnnotation] is a GPU's UUID, its PCI address, or
// the name of one of its devices. gpu is the UUID or the GPU's name. Either it or the address may be empty.
func IsOutOfService(entries []string, gpu, address string) bool {
	const uuidLength = len("GPU-4f3a1b2c-0000-0000-0000-000000000000")
	return slices.ContainsFunc(entries, func(entry string) bool {
		if normal, err := inventory.NormalizePCIBusID(entry); err == nil {
			return normal == address
		}

		name, _, _ := strings.Cut(strings.TrimSuffix(entry, VFIOSuffix), "-mig-")
		return len(name) <= uuidLength && NamesGPU([]string{name}, gpu)
	})
}

// NamesGPU reports whether one of the entries stands for a GPU. Each is a UUID or a device's name
// ("gpu-4f3a1b2c"), which is made of the UUID's first digits.
func NamesGPU(entries []string, gpu string) bool {
	const nameLength = len("gpu4f3a1b2c")
	plain := func(s string) string { return strings.ReplaceAll(strings.ToLower(s), "-", "") }
	return slices.ContainsFunc(entries, func(entry string) bool {
		a, b := plain(entry), plain(gpu)
		shorter := min(len(a), len(b))
		return shorter >= nameLength && a[:shorter] == b[:shorter]
	})
}
