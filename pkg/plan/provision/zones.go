package provision

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// zonesOf returns the zones in which a pool is known to launch, or one empty name if nothing tells.
// They are those of its subnets, or else those that it lists, or else those of nodes and volumes.
// Pods are not asked: a zone that one tenant made up would count in the spread of all others.
func (c *Cluster) zonesOf(pool *karpenterv1.NodePool, rs requirements) []string {
	ids, certain := c.subnetZones(pool), true
	if len(ids) == 0 {
		ids = c.usedZones()
		var listed []string
		if listed, certain = rs.listed(corev1.LabelTopologyZone); certain {
			used := ids
			ids = map[string]string{}
			for _, zone := range listed {
				ids[zone] = used[zone]
			}
		}
	}
	zones := slices.DeleteFunc(rs.allowed(corev1.LabelTopologyZone, slices.Sorted(maps.Keys(ids))), func(zone string) bool {
		return !rs.allow(zoneIDLabel, ids[zone]) && (ids[zone] != "" || !certain)
	})
	if len(zones) == 0 && !certain {
		return []string{""}
	}
	return zones
}

// subnetZones are the zones of a pool's node class, with their IDs.
func (c *Cluster) subnetZones(pool *karpenterv1.NodePool) map[string]string {
	ids, ref := map[string]string{}, pool.Spec.Template.Spec.NodeClassRef
	for _, class := range c.EC2NodeClasses {
		if ref["group"] == karpenterv1.EC2NodeClasses.Group && ref["name"] == class.Name {
			for _, subnet := range class.Status.Subnets {
				ids[subnet.Zone] = subnet.ZoneID
			}
		}
	}
	return ids
}

// usedZones are the zones of nodes and volumes, with their IDs where those are known.
func (c *Cluster) usedZones() map[string]string {
	ids := map[string]string{}
	for _, volume := range c.Volumes {
		if volume.Spec.NodeAffinity == nil {
			continue
		}
		for _, r := range expressionsOf(volume.Spec.NodeAffinity.Required) {
			if stableKey(r.Key) == corev1.LabelTopologyZone && r.Operator == corev1.NodeSelectorOpIn {
				for _, zone := range r.Values {
					ids[zone] = ""
				}
			}
		}
	}
	for _, node := range c.Nodes {
		if zone := node.Labels[corev1.LabelTopologyZone]; ids[zone] == "" {
			ids[zone] = node.Labels[zoneIDLabel]
		}
	}
	delete(ids, "")
	return ids
}

// capacityTypesOf returns those that a pool allows. Few clusters have reserved capacity, so it counts
// only where it is named.
func capacityTypesOf(rs requirements) []string {
	known := []string{"on-demand", "spot"}
	if _, listed := rs.listed(simulate.CapacityTypeLabel); listed {
		known = append(known, "reserved")
	}
	return rs.allowed(simulate.CapacityTypeLabel, known)
}

// dependsOn says whether a pod may be unable to run with some value of the zone or the capacity type,
// which need not be a value that the plan knew of.
func dependsOn(pod *corev1.Pod, label string) bool {
	var keys []string
	for _, r := range nodeRequirementsOf(pod) {
		keys = append(keys, r.Key)
	}
	for _, spread := range pod.Spec.TopologySpreadConstraints {
		if spread.WhenUnsatisfiable == corev1.DoNotSchedule {
			keys = append(keys, spread.TopologyKey)
		}
	}
	var terms []corev1.PodAffinityTerm
	if a := pod.Spec.Affinity; a != nil && a.PodAffinity != nil {
		terms = append(terms, a.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution...)
	}
	if a := pod.Spec.Affinity; a != nil && a.PodAntiAffinity != nil {
		terms = append(terms, a.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution...)
	}
	for _, term := range terms {
		keys = append(keys, term.TopologyKey)
	}
	if label != corev1.LabelTopologyZone {
		return slices.Contains(keys, label)
	}
	// Storage drivers have labels of their own for the zone.
	return slices.ContainsFunc(keys, func(key string) bool { return strings.HasSuffix(key, "/zone") }) ||
		slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil || v.Ephemeral != nil })
}

// usesDevicesElsewhere says whether a planned pod has a device that is not its node's own, and so may
// be within reach of some zones only.
func usesDevicesElsewhere(pod simulate.Pod) bool {
	return slices.ContainsFunc(pod.Claims, func(claim simulate.Claim) bool {
		return slices.ContainsFunc(claim.Devices, func(d simulate.Device) bool { return !d.Template })
	}) || len(pod.Allocated) > 0
}
