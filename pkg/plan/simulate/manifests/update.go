package manifests

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests/internal/workloads"
)

// update is a workload or a single pod of the files, which has pods in the cluster already.
type update struct {
	kind, namespace, name string
	// workload is nil for a single pod.
	workload    *workloads.Object
	given, live []*corev1.Pod
}

// applyUpdates compares the given pods with those of the cluster. A live pod that is like a given one takes
// its place, and is returned. The others leave the merged input, as they will once the update is over.
func (o *Objects) applyUpdates(cluster, merged *simulate.Input) sets.Set[*corev1.Pod] {
	updates := o.updates(cluster.Pods)
	if len(updates) == 0 {
		o.replacePods(nil, cluster.Pods)
		return nil
	}

	pairing := newPairing(o.Pods, cluster, merged)
	instead := map[*corev1.Pod]*corev1.Pod{}
	standIns := sets.New[*corev1.Pod]()
	gone := sets.New[types.UID]()
	var beyond []*corev1.Pod
	for _, u := range updates {
		pairs, left := pairing.pair(u.given, u.live)
		added := len(u.given) - len(pairs)

		// Without a number of replicas, the pods beyond the given ones may be an autoscaler's, and stay.
		if len(u.live) > len(u.given) && !u.workload.HasReplicas() {
			if added > 0 {
				reason := fmt.Sprintf("it differs from its %d pods in the cluster, and does not say how many it will have: set its number of replicas", len(u.live))
				o.Unplanned = append(o.Unplanned, Unplanned{Kind: u.kind, Namespace: u.namespace, Name: u.name, Reason: reason})
				for _, pod := range u.given {
					instead[pod] = nil
				}
				continue
			}
			beyond, left = append(beyond, left...), nil
		}

		for given, live := range pairs {
			instead[given] = standIn(given, live)
			standIns.Insert(instead[given])
		}
		for _, pod := range left {
			gone.Insert(pod.UID)
		}

		about := fmt.Sprintf("%s %s/%s exists, and is planned as it will be once it is applied: of its pods, %d stay, %d go and %d come",
			u.kind, u.namespace, u.name, len(u.live)-len(left), len(left), added)
		if u.workload == nil && added == 0 && simulate.Pending(u.live[0]) {
			about = fmt.Sprintf("Pod %s/%s exists as it is given, and is still pending", u.namespace, u.name)
		}
		o.aboutWorkloads = append(o.aboutWorkloads, about)
	}

	removePods(merged, gone)
	o.replacePods(instead, merged.Pods)
	o.Pods = append(o.Pods, beyond...)
	standIns.Insert(beyond...)
	return standIns
}

// updates are in the order of the cluster's pods.
func (o *Objects) updates(cluster []*corev1.Pod) (all []*update) {
	if o.workloadOf == nil {
		return nil
	}

	single := map[klog.ObjectRef]*corev1.Pod{}
	given := map[*workloads.Object][]*corev1.Pod{}
	for _, pod := range o.Pods {
		if w := o.workloadOf(pod); w != nil {
			given[w] = append(given[w], pod)
		} else if isActive(pod) {
			single[klog.KObj(pod)] = pod
		}
	}

	of := map[*workloads.Object]*update{}
	for _, pod := range cluster {
		if !isActive(pod) {
			continue
		}

		w := o.workloadOf(pod)
		switch same := single[klog.KObj(pod)]; {
		case same != nil:
			all = append(all, &update{"Pod", pod.Namespace, pod.Name, nil, []*corev1.Pod{same}, []*corev1.Pod{pod}})
		case w != nil && of[w] == nil:
			of[w] = &update{w.Kind, w.Namespace, w.Name, w, given[w], []*corev1.Pod{pod}}
			all = append(all, of[w])
		case w != nil:
			of[w].live = append(of[w].live, pod)
		}
	}
	return all
}

// replacePods also renames a workload's pod whose made-up name is that of another pod of the cluster.
func (o *Objects) replacePods(instead map[*corev1.Pod]*corev1.Pod, cluster []*corev1.Pod) {
	taken := sets.New[klog.ObjectRef]()
	for _, pod := range cluster {
		if isActive(pod) {
			taken.Insert(klog.KObj(pod))
		}
	}

	for i, pod := range o.Pods {
		if live, replaced := instead[pod]; replaced {
			o.Pods[i] = live
			continue
		}
		for taken.Has(klog.KObj(pod)) && o.workloadOf != nil && o.workloadOf(pod) != nil {
			pod.Name += "-new"
		}
	}
	o.Pods = slices.DeleteFunc(o.Pods, func(pod *corev1.Pod) bool { return pod == nil })
}

// removePods also deletes their own claims, and frees those that only they use.
func removePods(in *simulate.Input, gone sets.Set[types.UID]) {
	if len(gone) == 0 {
		return
	}
	in.Pods = slices.DeleteFunc(slices.Clone(in.Pods), func(pod *corev1.Pod) bool { return gone.Has(pod.UID) })

	var claims []*resourceapi.ResourceClaim
	isGone := func(user resourceapi.ResourceClaimConsumerReference) bool { return gone.Has(user.UID) }
	for _, claim := range in.Claims {
		if owner := metav1.GetControllerOfNoCopy(claim); owner != nil && gone.Has(owner.UID) {
			continue
		}

		if slices.ContainsFunc(claim.Status.ReservedFor, isGone) {
			claim = claim.DeepCopy()
			claim.Status.ReservedFor = slices.DeleteFunc(claim.Status.ReservedFor, isGone)
			if len(claim.Status.ReservedFor) == 0 {
				claim.Status = resourceapi.ResourceClaimStatus{}
			}
		}
		claims = append(claims, claim)
	}
	in.Claims = claims
}
