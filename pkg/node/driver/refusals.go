package driver

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/mig"
	"apportion.dev/apportion/pkg/node/prepare"
)

// checkUsers refuses a pod with a user namespace. Its createContainer hooks run as the mapped user,
// who cannot reach them below the kubelet's directory. A pod that is not known yet fails there.
func checkUsers(claim *resourceapi.ResourceClaim, pods []*corev1.Pod) error {
	pods = slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool {
		return !slices.ContainsFunc(claim.Status.ReservedFor, func(r resourceapi.ResourceClaimConsumerReference) bool { return r.UID == pod.UID })
	})
	// One such pod must not keep the claim from its other pods.
	if len(pods) == 0 || len(pods) < len(claim.Status.ReservedFor) || slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return ptr.Deref(pod.Spec.HostUsers, true) }) {
		return nil
	}
	return fmt.Errorf("pod %s has hostUsers: false, and the hooks that set up the NVIDIA driver in a container cannot run in a user namespace; remove that field", pods[0].Name)
}

// withNamedClaimAdvice completes the advice to delete the pod, for a claim that outlives its pods.
func withNamedClaimAdvice(claim *resourceapi.ResourceClaim, err error) error {
	_, needsOtherDevice := errors.AsType[prepare.RescheduleError](err)
	owner := metav1.GetControllerOfNoCopy(claim)
	if !needsOtherDevice || owner != nil && owner.Kind == "Pod" {
		return err
	}
	return fmt.Errorf("%w. This claim keeps its device while any pod uses it, so stop all of its pods together, for example by scaling them to zero", err)
}

const (
	// stuckAfter outlasts what heals by itself, such as a fence after a reboot or a GPU's reset.
	stuckAfter = 5 * time.Minute
	// askedWithin is twice the longest time after which the kubelet asks again for a pod that waits.
	askedWithin = 3 * time.Minute
)

// lastingError is a refusal that has already shown that it does not heal by itself.
type lastingError struct{ error }

func (e lastingError) Unwrap() error { return e.error }

// refusals knows the claims that Prepare keeps refusing. It is not
// stored: after a restart the time begins again.
type refusals struct {
	mu     sync.Mutex
	claims map[types.UID]refusal
}

type refusal struct {
	// first is when the refusals that may last began; zero if the last was another. needsOtherDevice is
	// true if the last was a [prepare.RescheduleError].
	first, last      time.Time
	needsOtherDevice bool
	// lasting is true if the last was a [lastingError], or is due to a cleanup that keeps failing.
	lasting bool
	devices []string
	// ofGroup says that pods may lack some users of the claim.
	ofGroup bool
	pods    []fleet.PodReference
}

// note takes the result of a Prepare.
func (r *refusals) note(claim *resourceapi.ResourceClaim, err error, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.claims, func(_ types.UID, c refusal) bool { return now.Sub(c.last) > askedWithin })
	if err == nil {
		delete(r.claims, claim.UID)
		return
	}
	next := refusal{last: now}
	_, next.needsOtherDevice = errors.AsType[prepare.RescheduleError](err)
	_, next.lasting = errors.AsType[lastingError](err)
	next.lasting = next.lasting || errors.Is(err, prepare.ErrCleanupFailed)
	// A refused partition needs another device only once its GPU is paused, but the wait began before.
	if _, partition := errors.AsType[*mig.RefusedError](err); partition || next.needsOtherDevice {
		next.first = cmp.Or(r.claims[claim.UID].first, now)
	}
	for _, result := range ptr.Deref(claim.Status.Allocation, resourceapi.AllocationResult{}).Devices.Results {
		next.devices = append(next.devices, result.Device)
	}
	for _, consumer := range claim.Status.ReservedFor {
		if consumer.APIGroup == "" && consumer.Resource == "pods" {
			next.pods = append(next.pods, fleet.PodReference{Namespace: claim.Namespace, Name: consumer.Name, UID: consumer.UID})
		}
	}
	next.ofGroup = len(next.pods) < len(claim.Status.ReservedFor)
	if r.claims == nil {
		r.claims = map[types.UID]refusal{}
	}
	r.claims[claim.UID] = next
}

// stuck returns the pods of the claims that have been refused for stuckAfter or for a lasting reason, and still are.
func (r *refusals) stuck(now time.Time) (pods []fleet.PodReference) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, uid := range slices.Sorted(maps.Keys(r.claims)) {
		if c := r.claims[uid]; c.needsOtherDevice && (c.lasting || c.last.Sub(c.first) >= stuckAfter) && now.Sub(c.last) <= askedWithin {
			pods = append(pods, c.pods...)
		}
	}
	return pods[:min(len(pods), fleet.MaxBlockers)]
}

// podsOf returns the pods of the refused claims on a device, and whether they are all pods of those
// and of the given claims.
func (r *refusals) podsOf(device string, claims []types.UID) (pods []fleet.PodReference, all bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	all = !slices.ContainsFunc(claims, func(uid types.UID) bool { return r.claims[uid].last.IsZero() })
	for _, uid := range slices.Sorted(maps.Keys(r.claims)) {
		if c := r.claims[uid]; slices.Contains(c.devices, device) {
			pods = append(pods, c.pods...)
			all = all && !c.ofGroup
		}
	}
	return pods, all
}
