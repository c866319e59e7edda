package manifests

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// forgetExports makes each exported pod a new one, because its user may have edited it. Only the comparison
// with live pods says what exists. The pods of a Node that the files add to the cluster are that node's load.
func (o *Objects) forgetExports(live []*corev1.Pod) {
	added := sets.New[string]()
	for _, node := range o.Nodes {
		added.Insert(node.Name)
	}
	for _, pod := range live {
		added.Delete(pod.Spec.NodeName)
	}

	o.exported = sets.New[*corev1.Pod]()
	for _, pod := range o.Pods {
		if !o.made.Has(pod) && !added.Has(pod.Spec.NodeName) {
			if pod.UID != "" || !pod.CreationTimestamp.IsZero() {
				o.exported.Insert(pod)
			}
			pod.UID, pod.CreationTimestamp, pod.DeletionTimestamp, pod.Status = "", metav1.Time{}, nil, corev1.PodStatus{}
		}
	}
}

// restoreTemplates returns the templates of a pod whose request was converted earlier, as the webhook does.
// It fails if the pod's record no longer says what they request.
func restoreTemplates(in *gpurequest.Installation, pod *corev1.Pod, live []*corev1.Pod) (templates []*resourceapi.ResourceClaimTemplate, _ error) {
	record := pod.Annotations[gpurequest.RecordAnnotation]
	for _, claim := range pod.Spec.ResourceClaims {
		if !in.Generated(claim) {
			continue
		}
		unbound := *pod
		unbound.Spec.NodeName = ""
		template, err := in.Rebuild(&unbound, claim, true)
		if err != nil {
			return nil, err
		}

		// Under other settings than today's, the same record has yielded another template.
		isLike := func(other *corev1.Pod) bool {
			return other.Annotations[gpurequest.RecordAnnotation] == record && slices.ContainsFunc(other.Spec.ResourceClaims, func(c corev1.PodResourceClaim) bool {
				return in.Generated(c) && *c.ResourceClaimTemplateName == *claim.ResourceClaimTemplateName
			})
		}
		if template != nil {
			templates = append(templates, template)
		} else if !slices.ContainsFunc(live, isLike) {
			return nil, fmt.Errorf("its annotation %s does not match its ResourceClaimTemplate %.253s, so it is not known what the pod requests: "+
				"change the request in the original manifest, or in the workload's template", gpurequest.RecordAnnotation, *claim.ResourceClaimTemplateName)
		}
	}
	return templates, nil
}
