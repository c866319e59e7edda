package workloads

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// mergeSpecs changes the fields that scheduling depends on as a strategic merge patch does, but in
// linear time. Neither argument is modified.
func mergeSpecs(base, patch corev1.PodSpec) corev1.PodSpec {
	containerName := func(c corev1.Container) string { return c.Name }
	base.Containers = mergeLists(base.Containers, patch.Containers, containerName, mergeContainers)
	base.InitContainers = mergeLists(base.InitContainers, patch.InitContainers, containerName, mergeContainers)
	base.Volumes = mergeVolumes(base.Volumes, patch.Volumes)
	base.ResourceClaims = mergeLists(base.ResourceClaims, patch.ResourceClaims, func(c corev1.PodResourceClaim) string { return c.Name }, replace)
	base.SchedulingGates = mergeLists(base.SchedulingGates, patch.SchedulingGates, func(g corev1.PodSchedulingGate) string { return g.Name }, replace)
	base.TopologySpreadConstraints = mergeLists(base.TopologySpreadConstraints, patch.TopologySpreadConstraints,
		func(c corev1.TopologySpreadConstraint) string { return c.TopologyKey }, replace)
	base.NodeSelector = mergeMaps(base.NodeSelector, patch.NodeSelector)
	if len(patch.Tolerations) > 0 {
		base.Tolerations = patch.Tolerations
	}
	if a, b := base.Affinity, patch.Affinity; a != nil && b != nil {
		patch.Affinity = &corev1.Affinity{
			NodeAffinity: cmp.Or(b.NodeAffinity, a.NodeAffinity), PodAffinity: cmp.Or(b.PodAffinity, a.PodAffinity), PodAntiAffinity: cmp.Or(b.PodAntiAffinity, a.PodAntiAffinity),
		}
	}
	base.Affinity, base.Resources = cmp.Or(patch.Affinity, base.Affinity), cmp.Or(patch.Resources, base.Resources)
	base.Priority, base.PriorityClassName = cmp.Or(patch.Priority, base.Priority), cmp.Or(patch.PriorityClassName, base.PriorityClassName)
	base.NodeName, base.SchedulerName = cmp.Or(patch.NodeName, base.NodeName), cmp.Or(patch.SchedulerName, base.SchedulerName)
	base.HostNetwork = base.HostNetwork || patch.HostNetwork
	return base
}

func mergeContainers(base, patch corev1.Container) corev1.Container {
	base.Resources = corev1.ResourceRequirements{
		Limits: mergeMaps(base.Resources.Limits, patch.Resources.Limits), Requests: mergeMaps(base.Resources.Requests, patch.Resources.Requests),
		Claims: mergeLists(base.Resources.Claims, patch.Resources.Claims, func(c corev1.ResourceClaim) string { return c.Name }, replace),
	}
	base.Ports = mergeLists(base.Ports, patch.Ports, func(p corev1.ContainerPort) int32 { return p.ContainerPort }, replace)
	base.RestartPolicy = cmp.Or(patch.RestartPolicy, base.RestartPolicy)
	return base
}

func mergeVolumes(base, patch []corev1.Volume) []corev1.Volume {
	return mergeLists(base, patch, func(v corev1.Volume) string { return v.Name }, replace)
}

func mergeMaps[M ~map[K]V, K comparable, V any](base, patch M) M {
	if len(patch) == 0 {
		return base
	}
	return union(base, patch)
}

// mergeLists merges the entries that have the same key, and appends the patch's others.
func mergeLists[T any, K comparable](base, patch []T, key func(T) K, merge func(base, patch T) T) []T {
	if len(patch) == 0 {
		return base
	}
	merged, position := slices.Clone(base), map[K]int{}
	for i, entry := range base {
		position[key(entry)] = i
	}
	for _, entry := range patch {
		if i, found := position[key(entry)]; found {
			merged[i] = merge(base[i], entry)
		} else {
			merged = append(merged, entry)
		}
	}
	return merged
}

func replace[T any](_, patch T) T { return patch }
