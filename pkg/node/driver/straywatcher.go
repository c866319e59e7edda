package driver

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/protocol/nodeproblem"
)

// strayWatcher withholds the devices that pods use although their claim is allocated others. The kubelet
// compares only a claim's UID, so the successor of a force-deleted pod can get the old devices, which
// kube-scheduler takes for free. It runs on a goroutine of its own.
type strayWatcher struct {
	config  Config
	toLoop  chan<- follow.Event
	latest  atomic.Pointer[follow.Problem]
	changed chan struct{}
}

// note takes the node's owners, and the claims as the API server last had them. It does not block.
func (w *strayWatcher) note(owners []ownership.Owner, claims []*resourceapi.ResourceClaim) {
	allocated := map[types.UID][]string{}
	for _, claim := range claims {
		if claim.Status.Allocation != nil {
			allocated[claim.UID] = allocationOf(w.config, claim).Devices
		}
	}

	problem := follow.Problem{Reason: fleet.UsedWithoutAllocation}
	for _, owner := range owners {
		devices, isAllocated := allocated[owner.Claim.UID]
		if !isAllocated || owner.AdminAccess || slices.Contains(devices, owner.Device.Name) {
			continue
		}
		user := slices.IndexFunc(owner.Consumers, func(c ownership.Consumer) bool { return c.State != ownership.Gone && c.Node == w.config.NodeName })
		if user < 0 {
			continue
		}

		problem.GPUs = append(problem.GPUs, cmp.Or(owner.Device.ParentUUID, owner.Device.UUID))
		problem.Devices = append(problem.Devices, owner.Device.Name)
		problem.Message = fmt.Sprintf("after a forced deletion, pod %s/%s uses device %s, although its claim is allocated another; %s",
			owner.Claim.Namespace, owner.Consumers[user].Name, owner.Device.Name, nodeproblem.Remedy(problem.Reason))
	}

	if before := w.latest.Swap(&problem); before == nil || !reflect.DeepEqual(*before, problem) {
		signal(w.changed)
	}
}

func (w *strayWatcher) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.changed:
			send[follow.Event](ctx, w.toLoop, *w.latest.Load())
		}
	}
}
