package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/internal/protocol/computedomain"
	"apportion.dev/apportion/internal/protocol/gpurequest"
	"apportion.dev/apportion/internal/util/display"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/nodelabels"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
)

// Files describe only a part of a cluster. What a question about GPUs does not depend on is assumed, with
// a warning, so that it does not stand in the way of an answer.

// assumeChart adds the chart's classes, with the settings that the flags give its webhook.
func (o *planFlags) assumeChart(files *manifests.Objects, types []*simulate.InstanceType) error {
	var policy devicemodel.Policy
	if err := o.sharing.Apply(&policy); err != nil {
		return err
	}

	settings := gpurequest.Settings{NoShares: policy.NoShares, NoPartitions: policy.NoPartitions, Spread: policy.Spread}
	for _, names := range o.translate {
		switch names {
		case "hami":
			settings.HAMi = true
		case "counts":
			settings.Counts = gpurequest.CountsAll
		default:
			return fmt.Errorf("--translate %q: valid values are hami and counts", names)
		}
	}
	if settings.Spread && settings.Counts == "" && o.nodeSettings.Changed("sharing-spread") {
		return errors.New("--sharing-spread applies only to counts that are converted to claims: add --translate counts")
	}

	text, err := json.Marshal(settings)
	if err != nil {
		return err
	}

	classes := manifests.ClassesFor(o.driverName, files.Slices, types)
	classes[0].Annotations[gpurequest.SettingsAnnotation] = string(text)
	files.AddClasses(classes)
	return nil
}

// assumeVolumeClaims adds the volume claims that pending pods name and the input lacks. One whose volume
// is missing counts as not bound yet.
func assumeVolumeClaims(in *simulate.Input) (warnings []string) {
	volumes, claims := sets.New[string](), map[types.NamespacedName]int{}
	for _, volume := range in.Volumes {
		volumes.Insert(volume.Name)
	}
	for i, claim := range in.VolumeClaims {
		claims[types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name}] = i
	}
	var assumed []string
	for _, pod := range in.Pods {
		for _, volume := range pod.Spec.Volumes {
			if volume.PersistentVolumeClaim == nil || !simulate.Pending(pod) {
				continue
			}
			name := types.NamespacedName{Namespace: pod.Namespace, Name: volume.PersistentVolumeClaim.ClaimName}
			standIn := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name}}
			switch i, exists := claims[name]; {
			case !exists:
				claims[name] = len(in.VolumeClaims)
				in.VolumeClaims = append(in.VolumeClaims, standIn)
			case in.VolumeClaims[i].Spec.VolumeName != "" && !volumes.Has(in.VolumeClaims[i].Spec.VolumeName):
				in.VolumeClaims[i] = standIn
			default:
				continue
			}
			assumed = append(assumed, name.String())
		}
	}
	if len(assumed) == 0 {
		return nil
	}
	return []string{"Assumed to be usable on any node, as the claim or its volume is not among the files: PersistentVolumeClaim " + display.Some(assumed, 3)}
}

// assumeChannels says whether new nodes offer IMEX channels. The chart has their class only if they do.
func assumeChannels(in *simulate.Input, files *manifests.Objects, cluster bool) (offered bool, warnings []string) {
	offered = slices.ContainsFunc(slices.Concat(in.Classes, files.Classes), func(c *resourceapi.DeviceClass) bool { return c.Name == computedomain.Class })
	switch {
	case offered || !files.HasComputeDomains():
		return offered, nil
	case cluster:
		return false, []string{"Apportion serves no ComputeDomains in this cluster: set the chart value computeDomains.enabled"}
	}
	return true, []string{"New nodes are assumed to offer the channels of ComputeDomains, which needs the chart value computeDomains.enabled"}
}

// assumeRacks puts the new nodes of each type with NVLink between nodes into one clique, if pods are placed by that.
func assumeRacks(in *simulate.Input) (warnings []string) {
	if !slices.ContainsFunc(in.Pods, func(pod *corev1.Pod) bool { return hasRuleBy(nodelabels.Clique, pod) }) {
		return nil
	}

	for i, it := range in.InstanceTypes {
		if len(it.Labels[nodelabels.Clique]) == 0 && slices.ContainsFunc(it.Labels["nvidia.com/gpu.product"], computedomain.SpansNodes) {
			it.Labels[nodelabels.Clique] = []string{fmt.Sprint("assumed-rack-", i)}
			warnings = []string{"New nodes of one type are assumed to be in one rack, which you must arrange with your cloud; an NVL72 has 18"}
		}
	}
	return warnings
}

// assumeZones gives zones to the instance types without any, if pods are placed by zone relative to other
// pods. They are those that nodes have or that pods and volumes name, and at least three.
func assumeZones(in *simulate.Input) (warnings []string) {
	const key = corev1.LabelTopologyZone
	zoneless := slices.DeleteFunc(slices.Clone(in.InstanceTypes), func(it *simulate.InstanceType) bool {
		return len(it.Labels[key]) > 0 || slices.ContainsFunc(it.Offerings, func(o simulate.Offering) bool { return o.Zone != "" })
	})
	if len(zoneless) == 0 {
		return nil
	}
	// The nodes of a NodePool have only the labels that are listed, so they also need zones for pods that select one.
	selected := zoneless[0].Pool != nil && namedZones(in).Len() > 0
	if !selected && !slices.ContainsFunc(in.Pods, func(pod *corev1.Pod) bool { return hasRuleBy(key, pod) }) {
		return nil
	}
	zones := sets.New[string]()
	for _, node := range in.Nodes {
		zones.Insert(node.Labels[key])
	}
	ofCluster := zones.Delete("").Len() > 0
	if !ofCluster {
		zones = namedZones(in)
	}
	for _, zone := range []string{"zone-a", "zone-b", "zone-c"} {
		if !ofCluster && zones.Len() < 3 {
			zones.Insert(zone)
		}
	}
	for _, it := range zoneless {
		it.Labels[key] = sets.List(zones)
	}
	return []string{"Pods have rules by zone, so new nodes are assumed to be available in " + display.Some(sets.List(zones), 5) + ": specify others with --zones"}
}

func hasRuleBy(key string, pod *corev1.Pod) bool {
	var terms []corev1.PodAffinityTerm
	if a := pod.Spec.Affinity; a != nil {
		terms = slices.Concat(
			ptr.Deref(a.PodAffinity, corev1.PodAffinity{}).RequiredDuringSchedulingIgnoredDuringExecution,
			ptr.Deref(a.PodAntiAffinity, corev1.PodAntiAffinity{}).RequiredDuringSchedulingIgnoredDuringExecution,
		)
	}
	return simulate.Pending(pod) && (slices.ContainsFunc(terms, func(t corev1.PodAffinityTerm) bool { return t.TopologyKey == key }) ||
		slices.ContainsFunc(pod.Spec.TopologySpreadConstraints, func(c corev1.TopologySpreadConstraint) bool {
			return c.TopologyKey == key && c.WhenUnsatisfiable == corev1.DoNotSchedule
		}))
}

// namedZones are those that pods and volumes select.
func namedZones(in *simulate.Input) sets.Set[string] {
	zones := sets.New[string]()
	add := func(selector *corev1.NodeSelector) {
		for _, term := range ptr.Deref(selector, corev1.NodeSelector{}).NodeSelectorTerms {
			for _, r := range term.MatchExpressions {
				if r.Operator == corev1.NodeSelectorOpIn && path.Base(r.Key) == "zone" && catalog.FollowsZone(r.Key) {
					zones.Insert(r.Values...)
				}
			}
		}
	}
	for _, pod := range in.Pods {
		zones.Insert(pod.Spec.NodeSelector[corev1.LabelTopologyZone])
		if a := pod.Spec.Affinity; a != nil && a.NodeAffinity != nil {
			add(a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution)
		}
	}
	for _, volume := range in.Volumes {
		add(ptr.Deref(volume.Spec.NodeAffinity, corev1.VolumeNodeAffinity{}).Required)
	}
	return zones.Delete("")
}
