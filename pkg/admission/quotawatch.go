package admission

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	coreinformers "k8s.io/client-go/informers/core/v1"
	resourceinformers "k8s.io/client-go/informers/resource/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/internal/protocol/memoryquota"
)

const (
	// recountDelay gathers the changes of a namespace into one count.
	recountDelay   = time.Second
	recountWorkers = 4
	// retryAnnotation of a pod ends the back-off of Kubernetes' claim controller whenever it changes.
	retryAnnotation = "apportion.dev/retry"
)

// quotaTask is to count the quotas of a namespace, or to wake its pods.
type quotaTask struct {
	namespace string
	wake      bool
}

// quotaWatcher keeps the use of quotas up to date, and wakes pods when there is room. Its caches only
// say when to count.
type quotaWatcher struct {
	*quotas
	tasks workqueue.TypedRateLimitingInterface[quotaTask]
	// labeled has the namespaces in which quotas are enforced.
	labeled cache.SharedIndexInformer
}

// watch runs until ctx ends.
func (q *quotas) watch(ctx context.Context) error {
	w := quotaWatcher{
		quotas:  q,
		tasks:   workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemExponentialFailureRateLimiter[quotaTask](time.Second, 10*time.Second)),
		labeled: coreinformers.NewFilteredNamespaceInformer(q.client, 0, nil, func(o *metav1.ListOptions) { o.LabelSelector = memoryquota.Label + "=true" }),
	}
	var running sync.WaitGroup
	defer running.Wait()
	defer w.tasks.ShutDown()

	claims := resourceinformers.NewResourceClaimInformer(q.client, metav1.NamespaceAll, 0, nil)
	limits := coreinformers.NewResourceQuotaInformer(q.client, metav1.NamespaceAll, 0, nil)
	// Each namespace is added at the start, which makes up for a replica that was killed before it woke pods.
	_, namespacesErr := w.labeled.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: w.rulesChanged, DeleteFunc: w.rulesChanged})
	_, limitsErr := limits.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: w.useChanged, UpdateFunc: w.quotaChanged, DeleteFunc: w.rulesChanged})
	_, claimsErr := claims.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: w.useChanged, UpdateFunc: func(_, claim any) { w.useChanged(claim) }, DeleteFunc: w.useChanged})
	if err := errors.Join(namespacesErr, limitsErr, claimsErr, claims.SetTransform(onlyName)); err != nil {
		return fmt.Errorf("watch quotas: %w", err)
	}

	for _, informer := range []cache.SharedIndexInformer{w.labeled, limits, claims} {
		running.Go(func() { informer.RunWithContext(ctx) })
	}
	for range recountWorkers {
		running.Go(func() { w.work(ctx) })
	}
	<-ctx.Done()
	return nil
}

func onlyName(object any) (any, error) {
	if claim, is := object.(*resourceapi.ResourceClaim); is {
		return &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: claim.Namespace, Name: claim.Name, ResourceVersion: claim.ResourceVersion}}, nil
	}
	return object, nil
}

// namespaceOf is empty for an object in a namespace without the label.
func (w quotaWatcher) namespaceOf(object any) string {
	name, err := cache.DeletionHandlingObjectToName(object)
	if err == nil && name.Namespace == "" {
		return name.Name
	}
	if _, labeled, err := w.labeled.GetStore().GetByKey(name.Namespace); err != nil || !labeled {
		return ""
	}
	return name.Namespace
}

func (w quotaWatcher) useChanged(object any) {
	if namespace := w.namespaceOf(object); namespace != "" {
		w.tasks.AddAfter(quotaTask{namespace: namespace}, recountDelay)
	}
}

func (w quotaWatcher) rulesChanged(object any) {
	if namespace := w.namespaceOf(object); namespace != "" {
		w.tasks.Add(quotaTask{namespace: namespace})
		w.tasks.AddAfter(quotaTask{namespace: namespace, wake: true}, recountDelay)
	}
}

func (w quotaWatcher) quotaChanged(old, object any) {
	before, was := old.(*corev1.ResourceQuota)
	after, is := object.(*corev1.ResourceQuota)
	if was && is && equality.Semantic.DeepEqual(before.Spec, after.Spec) && before.Annotations[memoryquota.UnsizedAnnotation] == after.Annotations[memoryquota.UnsizedAnnotation] {
		w.useChanged(object)
	} else {
		w.rulesChanged(object)
	}
}

func (w quotaWatcher) work(ctx context.Context) {
	for {
		task, ended := w.tasks.Get()
		if ended {
			return
		}

		do := w.recount
		if task.wake {
			do = w.wake
		}
		if err := do(ctx, task.namespace); err != nil && ctx.Err() == nil {
			klog.FromContext(ctx).Error(err, "The quota on GPU memory is not up to date, and will be tried again", "namespace", task.namespace)
			w.tasks.AddRateLimited(task)
		} else {
			w.tasks.Forget(task)
		}
		w.tasks.Done(task)
	}
}

func (w quotaWatcher) recount(ctx context.Context, name string) error {
	// A stale cache must not drop the ledger of a quota that is enforced.
	namespace, err := w.client.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}

	hasRoom := false
	enforced := func(quota *corev1.ResourceQuota) bool {
		return namespace.Labels[memoryquota.Label] == "true" && memoryquota.Limits(quota)
	}
	err = w.settle(ctx, name, enforced, func(accounts []*memoryquota.Account) bool {
		for _, account := range accounts {
			hasRoom = account.EndWait() || hasRoom
			if account.Unsettled() {
				w.tasks.AddAfter(quotaTask{namespace: name}, 2*recountDelay)
			}
		}
		return true
	})
	if hasRoom {
		w.tasks.Add(quotaTask{namespace: name, wake: true})
	}
	return err
}

// wake has Kubernetes try again to create the claims of waiting pods, the most important first.
// Changing their templates would do that too, but would also create claims for pods that have finished.
func (w quotaWatcher) wake(ctx context.Context, namespace string) error {
	pods := w.client.CoreV1().Pods(namespace)
	list, err := pods.List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName="})
	if err != nil {
		return err
	}
	waiting := slices.DeleteFunc(list.Items, func(pod corev1.Pod) bool { return !memoryquota.AwaitsClaim(&pod) })
	slices.SortStableFunc(waiting, func(a, b corev1.Pod) int {
		return cmp.Or(cmp.Compare(ptr.Deref(b.Spec.Priority, 0), ptr.Deref(a.Spec.Priority, 0)), a.CreationTimestamp.Compare(b.CreationTimestamp.Time))
	})

	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:"%d"}}}`, retryAnnotation, time.Now().UnixMilli())
	var failure error
	for _, pod := range waiting {
		if _, err := pods.Patch(ctx, pod.Name, types.MergePatchType, patch, metav1.PatchOptions{}); !apierrors.IsNotFound(err) {
			failure = cmp.Or(failure, err)
		}
	}
	return failure
}
