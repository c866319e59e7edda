package daemonsets

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/protocol/chartpod"
)

// CreatesPartitions says whether the plugin of a node with some labels creates MIG partitions on demand.
func (t Templates) CreatesPartitions(profiles []fleet.Profile, node labels.Set) bool {
	name := ProfileOf(profiles, node)
	for _, profile := range profiles {
		if enabled := profile.Config.Partitions.Enabled; profile.Name == name && enabled != nil {
			return *enabled
		}
	}
	return !slices.Contains(chartpod.Program(&t.Plugin.Spec.Template.Spec).Env, corev1.EnvVar{Name: "NO_PARTITIONS", Value: "true"})
}
