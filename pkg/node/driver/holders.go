package driver

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	typedresource "k8s.io/client-go/kubernetes/typed/resource/v1"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
)

const (
	// Claims are looked at once none has been prepared or unprepared for the settling time, so that
	// publishing does not slow down a burst of pods, but no later than maxSettling after the first.
	settling    = 100 * time.Millisecond
	maxSettling = time.Second
	// overlapInterval is the time between two looks at claims that overlap.
	// It is also how long the API server may take to answer.
	overlapInterval = 5 * time.Second
	// waitingInterval is how often the other claims that wait are read.
	waitingInterval = time.Minute
)

// holders follows which devices of the node are allocated, which decides what may be published: see
// [devicemodel.Model.SlicesWithWaiting].
//
// Allocations can overlap after a pod is force-deleted just as it starts:
//  1. kube-scheduler considers the pod's GPU free, and allocates a partition of it to a new pod.
//  2. The node still considers the GPU occupied, and withdraws that partition.
//  3. kube-scheduler accounts only for published devices, and allocates the GPU to a second new pod.
//
// Publishing both devices would make kube-scheduler reject every GPU of the node. So that GPU offers
// only its prepared devices until one of the claims is deallocated, even across a restart.
//
// Claims cannot be watched by node. So holders knows those that are prepared, those that Prepare has
// refused, and those that the owners find waiting. Any of them may have been deallocated
// since, which matters only where they overlap: there it asks the API server. A node whose pods
// start normally makes no request. It runs on a goroutine of its own.
type holders struct {
	config  Config
	client  typedresource.ResourceClaimsGetter
	view    *current.View
	records claimRecords
	warn    func(reason, format string, args ...any)

	// changed has a value when there is something to look at, and news are the claims that have been
	// found waiting since the last look.
	changed chan struct{}
	mu      sync.Mutex
	news    []allocation

	// The rest belongs to run. waiting are the claims that are not prepared, or that overlap others
	// and so must not be forgotten when they are unprepared.
	waiting allocations
	file    waitingFile
	// overlap is true if claims seemed to overlap at the last look, and twice are the GPUs on which
	// they did.
	overlap bool
	twice   map[string]bool
}

// wake has the claims looked at again. It does not block, because a pod is waiting.
func (h *holders) wake() { signal(h.changed) }

// withdraws says whether claims can make the node withdraw partitions. They may, until the GPUs are known.
func (h *holders) withdraws() bool {
	seen := h.view.Load()
	hasPartitions := slices.ContainsFunc(seen.Model.Devices, func(d devicemodel.Device) bool { return d.Partition != nil })
	return !h.config.PublishUnavailablePartitions && (hasPartitions || inventory.GPUsUnknown(seen.Node))
}

// noteWaiting notes a claim that is not prepared.
func (h *holders) noteWaiting(claim *resourceapi.ResourceClaim) {
	a := allocationOf(h.config, claim)
	if len(a.Devices) == 0 || !h.withdraws() {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.news = append(h.news, a)
	h.wake()
}

// load returns what the last process knew.
func (h *holders) load(ctx context.Context) follow.ClaimsChanged {
	if h.config.PublishUnavailablePartitions {
		return follow.ClaimsChanged{}
	}
	var err error
	h.file = h.config.waitingFile()
	if h.waiting, err = h.file.load(); err != nil {
		klog.FromContext(ctx).Error(err, "The claims that wait are not known until the kubelet asks for them again")
	}
	if len(h.waiting) > 0 {
		h.wake()
	}
	return follow.ClaimsChanged{Prepared: h.prepared().devices(), Waiting: h.waiting.devices()}
}

// prepared is nil if the records cannot be read, which whoever needs them for a pod reports.
func (h *holders) prepared() allocations {
	records, err := h.records()
	if err != nil {
		return nil
	}
	return allocationsOf(records)
}

// run reports the devices of claims after each change, until ctx ends.
func (h *holders) run(ctx context.Context, report func(follow.ClaimsChanged)) {
	often, seldom := time.NewTicker(overlapInterval), time.NewTicker(waitingInterval)
	defer often.Stop()
	defer seldom.Stop()
	var settled <-chan time.Time
	var latest time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.changed:
			if settled == nil {
				latest = time.Now().Add(maxSettling)
			}
			settled = time.After(min(settling, time.Until(latest)))
		case <-settled:
			settled = nil
			report(h.look(ctx))
		case <-often.C:
			if h.overlap {
				h.wake()
			}
		case <-seldom.C:
			if len(h.waiting) > 0 {
				maps.Copy(h.waiting, h.readAgain(ctx, h.waiting))
				h.wake()
			}
		}
	}
}

// look returns the devices of claims, without those that overlap others and are no longer allocated.
func (h *holders) look(ctx context.Context) follow.ClaimsChanged {
	if h.config.PublishUnavailablePartitions {
		return follow.ClaimsChanged{}
	}
	h.mu.Lock()
	for _, a := range h.news {
		h.waiting[a.UID] = a
	}
	h.news = nil
	h.mu.Unlock()

	seen := h.view.Load()
	model, prepared := seen.Model, h.prepared()
	overdrawn := model.Overdrawn(prepared.devices(), h.waiting.devices())
	h.overlap = len(overdrawn) > 0
	doubtful := allocations{}
	for _, all := range []allocations{prepared, h.waiting} {
		for uid, a := range all {
			if a.isOn(model, overdrawn) {
				doubtful[uid] = a
			}
		}
	}
	for uid, now := range h.readAgain(ctx, doubtful) {
		h.waiting[uid] = now
		// The kubelet takes a while to have the claim of a force-deleted pod unprepared.
		if !slices.Equal(prepared[uid].Devices, now.Devices) {
			delete(prepared, uid)
		}
	}

	overdrawn = model.Overdrawn(prepared.devices(), h.waiting.devices())
	maps.DeleteFunc(h.waiting, func(uid types.UID, a allocation) bool {
		mayOverlap := a.isOn(model, overdrawn) || inventory.GPUsUnknown(seen.Node)
		return len(a.Devices) == 0 || (slices.Equal(prepared[uid].Devices, a.Devices) && !mayOverlap)
	})
	if err := h.file.save(h.waiting); err != nil {
		klog.FromContext(ctx).Error(err, "The claims that wait could not be saved for the next start")
	}
	for _, gpu := range slices.Sorted(maps.Keys(overdrawn)) {
		if !h.twice[gpu] {
			h.warn("GPUAllocatedTwice", "GPU %s was allocated to claims that overlap, and offers only its prepared devices until one of them ends; delete the pod that does not start to have it scheduled again", gpu)
		}
	}
	h.twice = overdrawn
	return follow.ClaimsChanged{Prepared: prepared.devices(), Waiting: h.waiting.devices()}
}

// readAgain returns what the claims have now, and what they had where the API server does not say.
func (h *holders) readAgain(ctx context.Context, claims allocations) allocations {
	ctx, cancel := context.WithTimeout(ctx, overlapInterval)
	defer cancel()
	now := maps.Clone(claims)
	for uid, a := range claims {
		claim, err := h.client.ResourceClaims(a.Namespace).Get(ctx, a.Name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err), err == nil && claim.UID != uid:
			a.Devices = nil
		case err != nil:
			klog.FromContext(ctx).V(2).Info("A claim could not be read and counts as allocated", "claim", klog.KRef(a.Namespace, a.Name), "reason", err)
		default:
			a = allocationOf(h.config, claim)
		}
		now[uid] = a
	}
	return now
}
