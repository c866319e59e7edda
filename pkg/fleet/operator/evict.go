package operator

import (
	"context"
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/rollout"
	"apportion.dev/apportion/pkg/util/eviction"
)

// spareSuccessor is how long a pod that has taken the name of an evicted one is spared, where the
// node names its pods without UIDs. The node has reported anew by then.
const spareSuccessor = time.Minute

// attempt is the last try to evict the pod with a name.
type attempt struct {
	at time.Time
	// uid is the pod that was meant, and seen when it was last found.
	uid  types.UID
	seen time.Time
}

// evict evicts a pod if it is on the node: a GPUNode is written by its node, which must not be able
// to have any pod of the cluster evicted. uid is empty if it is not known.
func (r *reconciler) evict(ctx context.Context, node *corev1.Node, name types.NamespacedName, uid types.UID, now time.Time) error {
	maps.DeleteFunc(r.attempts, func(_ nodePod, a attempt) bool { return now.Sub(a.at) > spareSuccessor })
	key := nodePod{node.Name, name}
	last := r.attempts[key]
	if now.Sub(last.at) < rollout.EvictAgain {
		return nil
	}
	last.at = now
	r.attempts[key] = last
	var pod corev1.Pod
	if err := r.api.Get(ctx, name, &pod); err != nil || pod.Spec.NodeName != node.Name {
		return client.IgnoreNotFound(err)
	}
	if uid == "" && now.Sub(last.seen) < spareSuccessor {
		uid = last.uid
	}
	if uid != "" && uid != pod.UID {
		return nil
	}
	r.attempts[key] = attempt{at: now, uid: pod.UID, seen: now}
	if pod.DeletionTimestamp != nil {
		return nil
	}
	err := eviction.Evict(ctx, r.evictions, &pod)
	if apierrors.IsTooManyRequests(err) {
		klog.FromContext(ctx).V(2).Info("A disruption budget keeps a pod from being evicted", "pod", name)
		return nil
	}
	if err == nil {
		r.record(node, &pod, rollout.Event{Reason: fleet.HolderEvicted, Message: fmt.Sprintf("Pod %s was evicted because the node's GPUs have to be freed", name)})
	}
	return client.IgnoreNotFound(err)
}

type nodePod struct {
	node string
	pod  types.NamespacedName
}
