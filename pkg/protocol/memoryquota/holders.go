package memoryquota

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/util/natural"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// Counted returns the claims without those that only abandoned pods hold. Otherwise, the pods of a dead
// node would keep their replacements from starting.
func Counted(claims []*resourceapi.ResourceClaim, pods []*corev1.Pod, now time.Time) []*resourceapi.ResourceClaim {
	abandoned := map[types.UID]bool{}
	for _, pod := range pods {
		if podstatus.Abandoned(pod, now) {
			abandoned[pod.UID] = true
		}
	}

	inUse := func(by resourceapi.ResourceClaimConsumerReference) bool { return !abandoned[by.UID] }
	return slices.DeleteFunc(slices.Clone(claims), func(claim *resourceapi.ResourceClaim) bool {
		return len(claim.Status.ReservedFor) > 0 && !slices.ContainsFunc(claim.Status.ReservedFor, inUse)
	})
}

// namedHolders is how many holders a refusal names.
const namedHolders = 3

// holder is a pod with its own claims, or a handwritten claim.
type holder struct {
	name    string
	pending bool
	bytes   int64
}

// holdersOf returns the largest first.
func holdersOf(claims []*resourceapi.ResourceClaim, costs map[types.UID]int64) (all []holder) {
	sums := map[holder]int64{}
	for _, claim := range claims {
		h := holder{name: "claim " + claim.Name, pending: claim.Status.Allocation == nil}
		if owner := owningPod(claim); owner != nil {
			h.name = "pod " + owner.Name
		}
		sums[h] += costs[claim.UID]
	}

	for h, bytes := range sums {
		if bytes > 0 {
			all = append(all, holder{h.name, h.pending, bytes})
		}
	}
	slices.SortFunc(all, func(a, b holder) int {
		return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.name, b.name), natural.TrueFirst(a.pending, b.pending))
	})
	return all
}

func (h holder) String() string {
	if h.pending {
		return fmt.Sprintf("%.80s (%s, pending)", h.name, quantity(h.bytes))
	}
	return fmt.Sprintf("%.80s (%s)", h.name, quantity(h.bytes))
}

// largestOf continues a refusal. It is empty if nobody holds anything.
func largestOf(holders []holder, onlyAllocated bool) string {
	var texts []string
	for _, h := range holders {
		if len(texts) < namedHolders && (!h.pending || !onlyAllocated) {
			texts = append(texts, h.String())
		}
	}

	if len(texts) == 0 {
		return ""
	}
	return "; largest holders: " + strings.Join(texts, ", ")
}
