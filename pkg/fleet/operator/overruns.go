package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/flowcontrol"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/overrun"
	"apportion.dev/apportion/pkg/util/eviction"
)

// evictAgain is the time until an eviction that a disruption budget refused is tried again.
const evictAgain = 30 * time.Second

// The pause between two evictions of one workload doubles from firstPause to longestPause, and starts again
// after twice that without one. These are the times of the kubelet's CrashLoopBackOff.
const (
	firstPause   = 10 * time.Second
	longestPause = 5 * time.Minute
)

// overrunEvictor evicts the pods that GPUNodes list as above their shares, or as stuck. It caches
// neither pods nor claims: both are rare, and each costs at most two reads.
type overrunEvictor struct {
	driver     string
	cache, api client.Reader
	evict      func(context.Context, *corev1.Pod) error
	events     events.EventRecorder
	// pauses are by the UID of a pod's controller. They start again with the operator.
	pauses *flowcontrol.Backoff
	// rounds are kept likewise, for stuck pods. They need no lock, as the controller has one worker.
	rounds map[types.UID]round
}

func addOverrunController(m manager.Manager, api client.Reader, evictions rest.Interface, driver string) error {
	c, err := controller.New("overrun", m, controller.Options{
		Reconciler: &overrunEvictor{
			driver: driver, cache: m.GetCache(), api: api, events: m.GetEventRecorder(name), pauses: flowcontrol.NewBackOff(firstPause, longestPause),
			rounds: map[types.UID]round{},
			evict:  func(ctx context.Context, pod *corev1.Pod) error { return eviction.Evict(ctx, evictions, pod) },
		},
		RateLimiter: workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](time.Second, evictAgain),
	})
	if err != nil {
		return err
	}
	return c.Watch(source.Kind(m.GetCache(), &fleet.GPUNode{}, &handler.TypedEnqueueRequestForObject[*fleet.GPUNode]{},
		predicate.NewTypedPredicateFuncs(func(n *fleet.GPUNode) bool { return len(n.Status.Overruns)+len(n.Status.StuckPods) > 0 })))
}

// Reconcile acts on the lists of one node.
func (e *overrunEvictor) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	var node fleet.GPUNode
	if err := e.cache.Get(ctx, request.NamespacedName, &node); err != nil {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	if node.Status.Stage == fleet.StageUnknown {
		return reconcile.Result{}, nil // A plugin that does not run cannot withdraw what it has listed.
	}
	var result reconcile.Result
	var errs []error
	note := func(pod fleet.PodReference, err error) {
		if errors.Is(err, errPaused) {
			result.RequeueAfter = firstPause
		} else if apierrors.IsTooManyRequests(err) {
			result.RequeueAfter = cmp.Or(result.RequeueAfter, evictAgain)
		} else if client.IgnoreNotFound(err) != nil {
			errs = append(errs, fmt.Errorf("evict pod %s/%s: %w", pod.Namespace, pod.Name, err))
		}
	}
	for _, o := range node.Status.Overruns {
		note(o.Pod, e.evictFor(ctx, node.Name, o))
	}
	for _, pod := range node.Status.StuckPods {
		note(pod, e.evictStuck(ctx, node.Name, pod))
	}
	if len(errs) > 0 {
		return reconcile.Result{}, errors.Join(errs...)
	}
	return result, nil
}

var errPaused = errors.New("a pod of its workload was evicted a short time ago")

// evictFor evicts the pod of an overrun, if the node is entitled to ask for that.
func (e *overrunEvictor) evictFor(ctx context.Context, node string, o fleet.Overrun) error {
	var pod corev1.Pod
	err := e.api.Get(ctx, types.NamespacedName{Namespace: o.Pod.Namespace, Name: o.Pod.Name}, &pod)
	if err != nil || pod.UID != o.Pod.UID || pod.DeletionTimestamp != nil {
		return err
	}
	var claim resourceapi.ResourceClaim
	err = e.api.Get(ctx, types.NamespacedName{Namespace: pod.Namespace, Name: o.ClaimName}, &claim)
	if err != nil || claim.UID != o.ClaimUID {
		return err
	}
	if err := overrun.CheckEviction(e.driver, node, &claim, &pod); err != nil {
		klog.FromContext(ctx).Error(err, "A node asks for an eviction that is not justified", "node", node, "pod", klog.KObj(&pod), "claim", klog.KObj(&claim))
		return nil
	}
	const why = "The pod uses more GPU memory than its share of claim %s allows, and the DeviceClass asks for eviction"
	owner := metav1.GetControllerOf(&pod)
	if owner != nil && e.pauses.IsInBackOffSinceUpdate(string(owner.UID), e.pauses.Clock.Now()) {
		return errPaused
	}
	switch err = e.evict(ctx, &pod); {
	case err == nil:
		if owner != nil {
			e.pause(&pod, owner)
		}
		e.events.Eventf(&pod, &claim, corev1.EventTypeWarning, string(fleet.OverrunEvicted), "Evict", why, claim.Name)
	case !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) && ctx.Err() == nil:
		e.events.Eventf(&pod, &claim, corev1.EventTypeWarning, string(fleet.OverrunNotEvicted), "Evict", why+", which failed: %.500s", claim.Name, err)
	}
	return err
}

// pause makes a workload wait for its next eviction, and tells it why: its pods take their Events along.
func (e *overrunEvictor) pause(pod *corev1.Pod, owner *metav1.OwnerReference) {
	e.pauses.GC()
	e.pauses.Next(string(owner.UID), e.pauses.Clock.Now())
	about := &corev1.ObjectReference{APIVersion: owner.APIVersion, Kind: owner.Kind, Namespace: pod.Namespace, Name: owner.Name, UID: owner.UID}
	e.events.Eventf(about, pod, corev1.EventTypeWarning, string(fleet.OverrunEvicted), "Evict",
		"Pod %s was evicted, as it used more GPU memory than its share allows. No other pod of this workload is evicted for %s", pod.Name, e.pauses.Get(string(owner.UID)))
}
