package preflight

import (
	"context"
	"fmt"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/fleet/internal/schedulercost"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

func (r *reader) readAllocatedProfiles(ctx context.Context) {
	if len(r.Pools) == 0 {
		return // Without a DRA driver for GPUs, no claim holds a partition.
	}

	profiles := sets.New[string]()
	r.ok(ResourceClaims, each(ctx, r.typed.ResourceV1().ResourceClaims("").List, metav1.ListOptions{}, func(claim *resourceapi.ResourceClaim) error {
		r.claimsShares = r.claimsShares || slices.ContainsFunc(claim.Spec.Devices.Requests, asksForShare)
		for _, result := range ptr.Deref(claim.Status.Allocation, resourceapi.AllocationResult{}).Devices.Results {
			// Names that cannot be parsed are another driver's.
			if name, err := devicemodel.Parse(result.Device); err == nil && name.Profile != "" {
				profiles.Insert(name.Profile)
			}
		}
		return nil
	}))
	r.AllocatedProfiles = sets.List(profiles)
}

// profileAdvice names the values that offer only the MIG profiles in use. They never become part of the
// report's values, because workloads that are not running now may need other profiles.
func (c *cluster) profileAdvice() string {
	foreign := slices.ContainsFunc(c.Pools, func(p Pool) bool { return !c.installed || p.Driver != c.options.DriverName })
	if c.Unread[Pods] != "" || c.Unread[ResourceClaims] != "" || foreign {
		return "The MIG profiles in use are not known, because pods or claims could not be read, or another DRA driver serves them. " + schedulercost.FewerPartitions
	}

	profiles := sets.New(c.AllocatedProfiles...)
	for i := range c.Pods {
		for name := range largestRequests(&c.Pods[i]) {
			// The device plugin writes the profile 1g.10gb+me as 1g.10gb.me.
			if profile, found := strings.CutPrefix(strings.TrimSuffix(string(name), ".shared"), migPrefix); found {
				profiles.Insert(strings.Replace(profile, "gb.", "gb+", 1))
			}
		}
	}

	const caution = " would then stay Pending, so check the workloads that are not running now. The output of -o values leaves this choice to you."
	if profiles.Len() == 0 {
		return "No pod uses a MIG partition now, so consider partitions.enabled=false. Pods that need a partition on demand" + caution
	}
	return fmt.Sprintf("To offer only the MIG profiles in use now, consider partitions.profiles={%s}. Pods that need another profile", strings.Join(sets.List(profiles), ",")) + caution
}
