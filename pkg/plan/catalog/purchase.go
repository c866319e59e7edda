package catalog

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Labels that say how a node is paid for.
const (
	karpenterCapacityType = "karpenter.sh/capacity-type"
	eksCapacityType       = "eks.amazonaws.com/capacityType"
	aksScaleSetPriority   = "kubernetes.azure.com/scalesetpriority"
	aksPriority           = "kubernetes.azure.com/priority"
	gkeSpot               = "cloud.google.com/gke-spot"
	gkeProvisioning       = "cloud.google.com/gke-provisioning"
)

// Purchase is where and how a node is bought. An empty field is unknown.
type Purchase struct {
	Cloud, Zone string
	// CapacityType is on-demand, spot or reserved.
	CapacityType string
	// ByKarpenter says that Karpenter launches the node, and not a node pool of the cloud.
	ByKarpenter bool
}

// Labels returns the labels that repeat a node's zone and capacity type in other words, in the
// form of [Builder.Labels].
func (p Purchase) Labels() map[string][]string {
	labels := labelSet{}
	labels.set("", map[string]string{corev1.LabelFailureDomainBetaZone: p.Zone})
	if c, public := clouds[p.Cloud]; public {
		labels.set("", map[string]string{c.zoneLabel: p.Zone})
		if region := c.region.FindStringSubmatch(p.Zone); region != nil {
			labels.set("", map[string]string{corev1.LabelTopologyRegion: region[1], corev1.LabelFailureDomainBetaRegion: region[1]})
		}
	}
	if p.CapacityType == "" {
		return labels
	}
	either := func(key string, spot, other []string) {
		labels[key] = other
		if p.CapacityType == "spot" {
			labels[key] = spot
		}
	}
	switch {
	case p.Cloud == Azure && p.ByKarpenter:
		either(aksScaleSetPriority, []string{"spot"}, []string{"regular"})
		either(aksPriority, []string{"spot"}, []string{"regular"})
	case p.ByKarpenter: // The others are labels of the clouds' own node pools.
	case p.Cloud == Azure:
		either(aksScaleSetPriority, []string{"spot"}, nil)
		either(aksPriority, []string{"spot"}, []string{"regular"})
	case p.Cloud == AWS:
		either(eksCapacityType, []string{"SPOT"}, []string{"ON_DEMAND"})
	case p.Cloud == GCP:
		either(gkeSpot, []string{"true"}, nil)
		either(gkeProvisioning, []string{"spot"}, []string{"standard"})
	}
	return labels
}

// NamesZone says whether a label is the name that a cloud's disk driver has for the zone.
func NamesZone(cloud, key string) bool { return key != "" && clouds[cloud].zoneLabel == key }

// FollowsZone says whether a label is the zone, or follows from it in some cloud.
func FollowsZone(key string) bool {
	return NamesZone(AWS, key) || NamesZone(Azure, key) || NamesZone(GCP, key) || slices.Contains([]string{
		corev1.LabelTopologyZone, corev1.LabelTopologyRegion, corev1.LabelFailureDomainBetaZone, corev1.LabelFailureDomainBetaRegion,
	}, key)
}

// FollowsCapacityType says whether a label is the capacity type, or follows from it in some cloud.
func FollowsCapacityType(key string) bool {
	return slices.Contains([]string{karpenterCapacityType, eksCapacityType, aksScaleSetPriority, aksPriority, gkeSpot, gkeProvisioning}, key)
}
