package kube

import (
	"context"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/ownership"
)

const (
	// waitingInterval is the time between two looks at pending pods, and the time that one look may take.
	waitingInterval = 5 * time.Second
	// unallocatedPause is how long a claim that is missing or not allocated is left alone. Any user can
	// create a pod with such a claim.
	unallocatedPause = time.Minute
)

// PodClaim is a claim to which a pod refers.
type PodClaim struct {
	Pod   types.UID
	Claim types.NamespacedName
}

// Waiting knows the claims of pods that wait on the node, and that are not prepared. The kubelet does
// not ask for the claims of a pod that waits for a volume, but no other pod can get their devices.
//
// Claims cannot be watched by node. So each is read once, when it was unprepared at the last look too.
// That is enough, because an allocation does not change while the pod exists. A node whose pods start
// normally makes no request.
type Waiting struct {
	Client kubernetes.Interface
	// Unprepared returns the claims that pending pods lack now.
	Unprepared func() []PodClaim
	// Found is called with each allocated claim, once it is in [Waiting.Get]. It must not block.
	Found func(*resourceapi.ResourceClaim)

	known atomic.Pointer[map[PodClaim]waitingClaim]
}

// waitingClaim has the claim, or else the time from which it may be read.
type waitingClaim struct {
	claim *resourceapi.ResourceClaim
	due   time.Time
}

// UnpreparedClaims returns the claims of pending pods that are not among the prepared ones.
func UnpreparedClaims(pods []*corev1.Pod, prepared []ownership.Owner) (claims []PodClaim) {
	isPrepared := map[types.NamespacedName]bool{}
	for i := range prepared {
		isPrepared[types.NamespacedName{Namespace: prepared[i].Claim.Namespace, Name: prepared[i].Claim.Name}] = true
	}

	for _, pod := range pods {
		if pod.Status.Phase != corev1.PodPending {
			continue
		}
		for _, name := range ownership.ClaimsOf(pod) {
			if claim := (types.NamespacedName{Namespace: pod.Namespace, Name: name}); !isPrepared[claim] {
				claims = append(claims, PodClaim{pod.UID, claim})
			}
		}
	}
	return claims
}

// Get returns those of the claims that have been read, each once. They must not be changed.
func (w *Waiting) Get(wanted []PodClaim) (claims []*resourceapi.ResourceClaim) {
	known := w.current()
	seen := map[types.UID]bool{}
	for _, key := range wanted {
		if claim := known[key].claim; claim != nil && !seen[claim.UID] {
			seen[claim.UID] = true
			claims = append(claims, claim)
		}
	}
	return claims
}

func (w *Waiting) current() map[PodClaim]waitingClaim { return ptr.Deref(w.known.Load(), nil) }

// Run reads claims until ctx ends.
func (w *Waiting) Run(ctx context.Context) {
	wait.UntilWithContext(ctx, w.look, waitingInterval)
}

func (w *Waiting) look(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, waitingInterval)
	defer cancel()

	before := w.current()
	now := map[PodClaim]waitingClaim{}
	var found []*resourceapi.ResourceClaim
	for _, key := range w.Unprepared() {
		state, seen := before[key]
		if seen && state.claim == nil && !time.Now().Before(state.due) {
			state = w.read(ctx, key.Claim)
			if state.claim != nil {
				found = append(found, state.claim)
			}
		}
		now[key] = state
	}

	w.known.Store(&now)
	for _, claim := range found {
		w.Found(claim)
	}
}

func (w *Waiting) read(ctx context.Context, name types.NamespacedName) waitingClaim {
	claim, err := w.Client.ResourceV1().ResourceClaims(name.Namespace).Get(ctx, name.Name, metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		klog.FromContext(ctx).V(2).Info("The claim of a pending pod could not be read; this is retried", "claim", name, "reason", err)
		return waitingClaim{}
	}
	if err != nil || claim.Status.Allocation == nil {
		return waitingClaim{due: time.Now().Add(unallocatedPause)}
	}
	return waitingClaim{claim: ownership.PruneClaim(claim)}
}
