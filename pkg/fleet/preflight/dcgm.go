package preflight

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

func isDCGMExporter(set *appsv1.DaemonSet) bool {
	return slices.ContainsFunc(set.Spec.Template.Spec.Containers, func(c corev1.Container) bool { return strings.Contains(c.Image, "dcgm-exporter") })
}

func runsDCGMExporter(policy *ClusterPolicy) bool {
	return ptr.Deref(policy.Spec.DCGMExporter.Enabled, true)
}

func (c *cluster) dcgmExporter() []Finding {
	objects := refs("ClusterPolicy", activePolicies(c.ClusterPolicies), runsDCGMExporter)
	for i := range c.DaemonSets {
		if set := &c.DaemonSets[i]; isDCGMExporter(set) {
			objects = append(objects, ref("DaemonSet", set))
		}
	}

	return found(Warning, objects,
		"dcgm-exporter does not name the pods that get their GPUs from Apportion, so dashboards, alerts and autoscalers that select a pod or a namespace get no data for them.",
		"After the migration, scrape Apportion's exporter instead. While both are scraped, sums count each GPU twice (docs/guides/monitoring.md#replace-dcgm-exporter).")
}
