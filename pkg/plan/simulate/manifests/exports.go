package manifests

import (
	"reflect"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// forgetExports makes each given pod a new one, because it may be an export that its user has edited. Only the
// comparison with live pods says what exists. The pods of a Node that the files add to the cluster are that node's load.
func (o *Objects) forgetExports(live []*corev1.Pod) {
	// Without a cluster, files with nodes or claims describe one.
	if len(live) == 0 && len(o.Nodes)+len(o.Claims) > 0 {
		return
	}

	added := sets.New[string]()
	for _, node := range o.Nodes {
		added.Insert(node.Name)
	}
	for _, pod := range live {
		added.Delete(pod.Spec.NodeName)
	}

	o.exported = sets.New[*corev1.Pod]()
	for _, pod := range o.Pods {
		if !o.made.Has(pod) && !added.Has(pod.Spec.NodeName) && (len(live) > 0 || simulate.Pending(pod)) {
			if len(live) > 0 {
				o.exported.Insert(pod)
			}
			pod.UID, pod.CreationTimestamp, pod.DeletionTimestamp, pod.Status = "", metav1.Time{}, nil, corev1.PodStatus{}
		}
	}
}

// isLikeALivePod reports whether a pod of the cluster has the same record and the same templates. The record
// then was not edited, but has yielded another template under other settings than today's.
func isLikeALivePod(pod *corev1.Pod, live []*corev1.Pod) bool {
	return slices.ContainsFunc(live, func(other *corev1.Pod) bool {
		return other.Annotations[gpurequest.RecordAnnotation] == pod.Annotations[gpurequest.RecordAnnotation] && reflect.DeepEqual(other.Spec.ResourceClaims, pod.Spec.ResourceClaims)
	})
}

// noteEditedClaims names the given claims that differ from an allocated one, whose devices a plan keeps.
func (o *Objects) noteEditedClaims(cluster []*resourceapi.ResourceClaim) {
	mergeKeeping(cluster, o.Claims, func(claim, live *resourceapi.ResourceClaim) {
		if live.Status.Allocation != nil && !equality.Semantic.DeepEqual(claim.Spec.Devices.Requests, live.Spec.Devices.Requests) {
			o.Unplanned = append(o.Unplanned, Unplanned{
				Kind: "ResourceClaim", Namespace: claim.Namespace, Name: claim.Name,
				Reason: "it is allocated, so its requests cannot change: change the pod's limits or its template, or give the claim another name",
			})
		}
	})
}
