package manifests

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// pairing finds the live pods that the planner's rules do not tell from the given ones.
type pairing struct {
	// before has the cluster's claims and templates, and after those of the files in their place.
	before, after *simulate.Comparer
	selected      selectedLabels
	volumeClaims  sets.Set[klog.ObjectRef]
}

// newPairing takes an input into which all of the files are merged, except their pods.
func newPairing(given []*corev1.Pod, cluster, merged *simulate.Input) *pairing {
	p := &pairing{after: simulate.NewComparer(merged), selected: selectedBy(slices.Concat(given, cluster.Pods)), volumeClaims: sets.New[klog.ObjectRef]()}
	p.before = p.after.WithClaimsOf(&simulate.Input{Claims: cluster.Claims, ClaimTemplates: merge(merged.ClaimTemplates, cluster.ClaimTemplates)})
	for _, claim := range merged.VolumeClaims {
		p.volumeClaims.Insert(klog.KObj(claim))
	}
	return p
}

// pair gives each given pod a live one that is like it: that of its name, or else first one that has a node.
func (p *pairing) pair(given, live []*corev1.Pod) (pairs map[*corev1.Pod]*corev1.Pod, left []*corev1.Pod) {
	for _, pod := range given {
		p.complete(pod, live[0])
	}
	written := writtenIn(given, p.selected)

	var running, pending []*corev1.Pod
	likenessOf := map[*corev1.Pod]simulate.Likeness{}
	byName := map[string]*corev1.Pod{}
	for _, pod := range live {
		asWritten := written.only(pod)
		likeness, known := p.before.Likeness(asWritten)
		if !known || !p.before.SuitsAsWell(pod, asWritten) { // The manifest may have lost a toleration that the pod needs.
			left = append(left, pod)
			continue
		}

		likenessOf[pod] = likeness
		byName[pod.Name] = pod
		if simulate.Pending(pod) {
			pending = append(pending, pod)
		} else {
			running = append(running, pod)
		}
	}

	pairs = map[*corev1.Pod]*corev1.Pod{}
	wanting := map[simulate.Likeness][]*corev1.Pod{}
	for _, pod := range given {
		likeness, known := p.after.Likeness(written.only(pod))
		if same := byName[pod.Name]; same != nil && likenessOf[same] == likeness {
			pairs[pod] = same
			delete(byName, pod.Name)
		} else if known {
			wanting[likeness] = append(wanting[likeness], pod)
		}
	}

	for _, pod := range slices.Concat(running, pending) {
		if byName[pod.Name] == nil {
			continue
		}
		if alike := wanting[likenessOf[pod]]; len(alike) > 0 {
			pairs[alike[0]] = pod
			wanting[likenessOf[pod]] = alike[1:]
		} else {
			left = append(left, pod)
		}
	}
	return pairs, left
}

// complete gives a pod what it will get in this cluster: the toleration that the admission plugin
// ExtendedResourceToleration has added to a live pod, and in a StatefulSet the volumes of its name.
func (p *pairing) complete(pod, live *corev1.Pod) {
	spec := &pod.Spec
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		for _, t := range live.Spec.Tolerations {
			_, requested := c.Resources.Requests[corev1.ResourceName(t.Key)]
			added := corev1.Toleration{Key: t.Key, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}
			if requested && t == added && !slices.Contains(spec.Tolerations, t) {
				spec.Tolerations = append(slices.Clip(spec.Tolerations), t)
			}
		}
	}

	spec.Volumes = slices.Clone(spec.Volumes)
	for i, v := range spec.Volumes {
		name := v.Name + "-" + pod.Labels[appsv1.StatefulSetPodNameLabel]
		if v.Ephemeral != nil && p.volumeClaims.Has(klog.KRef(pod.Namespace, name)) {
			spec.Volumes[i].VolumeSource = corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}
		}
	}
}

// standIn returns the live pod that takes a given one's place. If it is pending or is drained, it is planned
// with the manifest's selector and tolerations, because those that it has beyond them may have been removed.
func standIn(given, live *corev1.Pod) *corev1.Pod {
	pod := *live
	pod.Spec.NodeSelector = given.Spec.NodeSelector
	pod.Spec.Tolerations = given.Spec.Tolerations
	if simulate.Pending(live) {
		pod.Spec.SchedulingGates = given.Spec.SchedulingGates
	}
	return &pod
}
