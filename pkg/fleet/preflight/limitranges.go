package preflight

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/sets"
)

// chartPod has equal containers without limits.
type chartPod struct {
	containers  int64
	cpu, memory string
}

// chartPods are those of the kubelet plugin, the exporter and the webhook, with the default values.
var chartPods = []chartPod{{2, "0", "0"}, {1, "20m", "32Mi"}, {1, "10m", "32Mi"}}

// refusingLimitRanges is only a warning, because the values of the installation may have other resources.
func (c *cluster) refusingLimitRanges() []Finding {
	own := slices.DeleteFunc(slices.Clone(c.LimitRanges), func(l corev1.LimitRange) bool { return l.Namespace != c.options.Namespace })
	defaults := corev1.ResourceRequirements{Limits: corev1.ResourceList{}, Requests: corev1.ResourceList{}}
	for _, limits := range own {
		for _, item := range limits.Spec.Limits {
			if item.Type == corev1.LimitTypeContainer {
				maps.Copy(defaults.Limits, item.Default)
				maps.Copy(defaults.Requests, item.DefaultRequest)
			}
		}
	}

	refuses := func(item corev1.LimitRangeItem) bool {
		return slices.ContainsFunc(chartPods, func(pod chartPod) bool { return pod.violates(item, defaults) })
	}
	var ranges []string
	for _, limits := range own {
		if slices.ContainsFunc(limits.Spec.Limits, refuses) {
			ranges = append(ranges, ref("LimitRange", &limits))
		}
	}
	return found(Warning, ranges,
		"These LimitRanges refuse Apportion's pods. By default, the pods have no limits, the kubelet plugin requests 0, and the others request up to 20m of CPU and 32Mi of memory.",
		"Set the chart values resources, mps.resources, exporter.resources and webhook.resources to what the rules demand, or remove the rules.")
}

// violates follows the admission plugin LimitRanger, and the validation of a pod that has got its defaults.
func (p chartPod) violates(item corev1.LimitRangeItem, defaults corev1.ResourceRequirements) bool {
	count, aboutPods := map[corev1.LimitType]int64{corev1.LimitTypeContainer: 1, corev1.LimitTypePod: p.containers}[item.Type]
	requests := maps.Clone(defaults.Requests)
	requests[corev1.ResourceCPU] = resource.MustParse(p.cpu)
	requests[corev1.ResourceMemory] = resource.MustParse(p.memory)

	names := sets.KeySet(item.Min).Union(sets.KeySet(item.Max)).Union(sets.KeySet(item.MaxLimitRequestRatio)).Union(sets.KeySet(item.DefaultRequest))
	return aboutPods && slices.ContainsFunc(sets.List(names), func(name corev1.ResourceName) bool {
		request, hasRequest := requests[name]
		limit, hasLimit := defaults.Limits[name]
		least, hasMin := item.Min[name]
		most, hasMax := item.Max[name]
		ratio, hasRatio := item.MaxLimitRequestRatio[name]
		needsLimit := hasMax || hasRatio || strings.Contains(string(name), "/") || strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix)

		return (needsLimit && !hasLimit) || (hasLimit && request.Cmp(limit) > 0) ||
			(hasMin && (!hasRequest || count*request.MilliValue() < least.MilliValue())) ||
			(hasMax && count*limit.MilliValue() > most.MilliValue()) ||
			(hasRatio && (request.IsZero() || limit.AsApproximateFloat64() > ratio.AsApproximateFloat64()*request.AsApproximateFloat64()))
	})
}
