package kubescheduler

import (
	"regexp"

	corev1 "k8s.io/api/core/v1"
)

// A container's request defaults to its limit, so either one asks for memory.
var kaiFraction = regexp.MustCompile(`^(gpu-fraction|gpu-memory|nvidia\.com/container\..+\.gpu-memory\.(request|limit))$`)

// IsKAIFraction reports whether an annotation asks KAI for part of a GPU.
func IsKAIFraction(key string) bool { return kaiFraction.MatchString(key) }

// KAIFraction returns the first such annotation of a pod in alphabetical order; empty if it has none.
func KAIFraction(pod *corev1.Pod) (first string) {
	for key, value := range pod.Annotations {
		if value != "" && IsKAIFraction(key) && (first == "" || key < first) {
			first = key
		}
	}
	return first
}
