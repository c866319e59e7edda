package admission

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"apportion.dev/apportion/pkg/protocol/memoryquota"
)

const (
	// mostSeenPods keeps [quotas.seenPods] at about 5 MB. A pod that it forgets is only looked up again.
	mostSeenPods = 20_000
	// uidLength is that of the UIDs that the API server gives out.
	uidLength = 36
)

// podIdentity has the name as well as the UID, or a forged reference could hide a pod that exists.
type podIdentity struct {
	namespace string
	memoryquota.PodReference
}

// seenPod is never out of date: a pod's priority class cannot change, and no later pod gets the same
// UID. So the claim of a deleted pod also stays in its scope until Kubernetes removes it.
type seenPod struct {
	exists        bool
	priorityClass string
}

// priorityClasses returns the priority classes of the pods that own or reserve some claims.
func (q *quotas) priorityClasses(ctx context.Context, namespace string, claims ...*resourceapi.ResourceClaim) (memoryquota.PriorityClasses, error) {
	classes := make(memoryquota.PriorityClasses, len(claims))
	for _, claim := range claims {
		for _, reference := range memoryquota.PodsOf(claim) {
			pod, err := q.seePod(ctx, podIdentity{namespace, reference})
			if err != nil {
				return nil, fmt.Errorf("read the priority class of pod %s: %w", reference.Name, err)
			}
			if pod.exists {
				classes[reference.UID] = pod.priorityClass
			}
		}
	}
	return classes, nil
}

func (q *quotas) seePod(ctx context.Context, id podIdentity) (seenPod, error) {
	remembered, _ := q.seenPods.Get(id)
	if seen, is := remembered.(seenPod); is {
		return seen, nil
	}
	if len(id.UID) > uidLength || len(validation.IsDNS1123Subdomain(id.Name)) > 0 {
		return seenPod{}, nil
	}

	pod, err := q.findPod(ctx, id)
	if err != nil && !apierrors.IsNotFound(err) {
		return seenPod{}, err
	}

	var seen seenPod
	if err == nil && pod.UID == id.UID {
		seen = seenPod{exists: true, priorityClass: pod.Spec.PriorityClassName}
	}
	q.seenPods.Add(id, seen)
	return seen, nil
}

// findPod asks the API server only if no cache has the pod, as when it is very new or has ended.
func (q *quotas) findPod(ctx context.Context, id podIdentity) (*corev1.Pod, error) {
	for _, pods := range []cache.SharedIndexInformer{q.unbound, q.bound} {
		pod, err := corelisters.NewPodLister(pods.GetIndexer()).Pods(id.namespace).Get(id.Name)
		if err == nil && pod.UID == id.UID {
			return pod, nil
		}
	}
	return q.client.CoreV1().Pods(id.namespace).Get(ctx, id.Name, metav1.GetOptions{})
}
