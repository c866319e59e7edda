package devicemodel

import (
	"slices"
	"strings"
	"unicode"
)

// OutOfServiceAnnotation is the key of a Node's annotation with the GPUs that take no new claims,
// separated by commas. An administrator sets and removes it.
const OutOfServiceAnnotation = "apportion.dev/out-of-service"

// OutOfService returns the entries of [OutOfServiceAnnotation] among a Node's annotations.
func OutOfService(annotations map[string]string) []string {
	return strings.FieldsFunc(annotations[OutOfServiceAnnotation], func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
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
