package admission

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/keymutex"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/internal/protocol/gpurequest"
	"apportion.dev/apportion/internal/protocol/memoryquota"
)

const (
	quotaPath = "/quota"
	// settleTimeout bounds the work for one namespace, with all its retries.
	settleTimeout = 10 * time.Second
)

// quotas enforces the ResourceQuotas on GPU memory. Replicas agree through a quota's resourceVersion.
type quotas struct {
	client       kubernetes.Interface
	installation func() (*gpurequest.Installation, error)
	// turns has one batch of a namespace decided at a time.
	turns keymutex.KeyMutex

	mu sync.Mutex
	// batches has the reviews that wait for their namespace's turn.
	batches map[string][]*quotaReview
}

type quotaReview struct {
	claim   resourceapi.ResourceClaim
	dryRun  bool
	refusal error
}

func newQuotas(client kubernetes.Interface, t translator) *quotas {
	return &quotas{client: client, installation: t.installation, turns: keymutex.NewHashed(256), batches: map[string][]*quotaReview{}}
}

// answer is called when a claim is created, and when it is allocated.
func (q *quotas) answer(ctx context.Context, request *admissionv1.AdmissionRequest) (*admissionv1.AdmissionResponse, error) {
	if request.Resource.Resource != resourceClaims || request.Namespace == "" {
		return nil, fmt.Errorf("resource %q: only the claims of a namespace are charged", request.Resource.Resource)
	}
	review := &quotaReview{dryRun: ptr.Deref(request.DryRun, false)}
	if err := json.Unmarshal(request.Object.Raw, &review.claim); err != nil {
		return nil, fmt.Errorf("read the claim: %w", err)
	}

	q.decide(ctx, request.Namespace, review)
	response := &admissionv1.AdmissionResponse{UID: request.UID, Allowed: review.refusal == nil}
	if review.refusal != nil {
		response.Result = new(apierrors.NewForbidden(resourceapi.Resource(resourceClaims), review.claim.Name, review.refusal).Status())
	}
	return response, nil
}

// decide decides a review together with all that have arrived meanwhile. A consistent list can take
// 100 ms, so one by one, the claims of a large Job would exceed the webhook's timeout.
func (q *quotas) decide(ctx context.Context, namespace string, review *quotaReview) {
	q.mu.Lock()
	q.batches[namespace] = append(q.batches[namespace], review)
	q.mu.Unlock()

	q.turns.LockKey(namespace)
	defer q.turns.UnlockKey(namespace) //nolint:errcheck // It cannot fail.
	q.mu.Lock()
	batch := q.batches[namespace]
	decided := !slices.Contains(batch, review)
	if !decided {
		delete(q.batches, namespace)
	}
	q.mu.Unlock()
	if decided {
		return
	}

	// The other reviews must not end with this one's request.
	err := q.settle(context.WithoutCancel(ctx), namespace, memoryquota.Limits, func(accounts []*memoryquota.Account) (store bool) {
		for _, r := range batch {
			r.refusal = memoryquota.Admit(accounts, &r.claim, r.dryRun)
			store = store || !r.dryRun
		}
		return store
	})
	if err != nil {
		for _, r := range batch {
			r.refusal = fmt.Errorf("the quota on GPU memory could not be checked: %w", err)
		}
	}
}

// settle counts the enforced quotas of a namespace, lets change alter them, and stores them. After a
// conflict it begins again, which is safe because a claim that is charged twice counts once.
func (q *quotas) settle(ctx context.Context, namespace string, enforced func(*corev1.ResourceQuota) bool, change func([]*memoryquota.Account) (store bool)) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()

	for {
		list, err := q.client.CoreV1().ResourceQuotas(namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		accounts, err := q.open(ctx, slices.DeleteFunc(slices.Clone(list.Items), func(quota corev1.ResourceQuota) bool { return !enforced(&quota) }))
		if err != nil || !change(accounts) {
			return err
		}
		if err := q.store(ctx, list.Items, accounts); !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) {
			return err
		}
	}
}

// open reads the claims from the API server, because a cache could be older than the quotas.
func (q *quotas) open(ctx context.Context, enforced []corev1.ResourceQuota) (accounts []*memoryquota.Account, _ error) {
	if len(enforced) == 0 {
		return nil, nil
	}
	in, err := q.installation()
	if err != nil {
		return nil, err
	}

	// An admission that has expired by now was stored before the list, or never.
	now := time.Now()
	list, err := q.client.ResourceV1().ResourceClaims(enforced[0].Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	claims := make([]*resourceapi.ResourceClaim, len(list.Items))
	for i := range list.Items {
		claims[i] = &list.Items[i]
	}

	for i := range enforced {
		accounts = append(accounts, memoryquota.Open(in, &enforced[i], claims, now))
	}
	return accounts, nil
}

// store writes the quotas that have changed. Those without an account show no use.
func (q *quotas) store(ctx context.Context, all []corev1.ResourceQuota, accounts []*memoryquota.Account) error {
	counted := map[string]*corev1.ResourceQuota{}
	for _, account := range accounts {
		quota, err := account.Quota()
		if err != nil {
			return err
		}
		counted[quota.Name] = quota
	}

	for _, before := range all {
		after := cmp.Or(counted[before.Name], memoryquota.Uncounted(&before))
		if equality.Semantic.DeepEqual(&before, after) {
			continue
		}
		if _, err := q.client.CoreV1().ResourceQuotas(after.Namespace).UpdateStatus(ctx, after, metav1.UpdateOptions{}); err != nil {
			return err
		}
	}
	return nil
}
