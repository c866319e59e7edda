package schedulercost

import (
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// Use is what a cluster's pods use or wait for.
type Use struct {
	Shares, Partitions bool
	// Profiles are those of the partitions, sorted. OtherProfiles is true if some are not known.
	Profiles      []string
	OtherProfiles bool
	// Incomplete is true if pods may use more than was seen.
	Incomplete bool
}

// AddProfile notes a partition. Its profile is empty if it is not known.
func (u *Use) AddProfile(profile string) {
	u.Partitions = true
	if i, found := slices.BinarySearch(u.Profiles, profile); profile == "" {
		u.OtherProfiles = true
	} else if !found {
		u.Profiles = slices.Insert(slices.Clip(u.Profiles), i, profile)
	}
}

// AddClaim errs toward a use: a pending claim counts, and so does any class's request for capacity.
func (u *Use) AddClaim(claim *resourceapi.ResourceClaim) {
	for _, request := range claim.Spec.Devices.Requests {
		for _, choice := range gpurequest.Choices(request) {
			u.Shares = u.Shares || (choice.Capacity != nil && len(choice.Capacity.Requests) > 0)
			if claim.Status.Allocation == nil && strings.HasPrefix(choice.DeviceClassName, "mig") {
				u.AddProfile("")
			}
		}
	}

	for _, result := range ptr.Deref(claim.Status.Allocation, resourceapi.AllocationResult{}).Devices.Results {
		// Names that cannot be parsed are another driver's.
		if name, err := devicemodel.Parse(result.Device); err == nil && name.Profile != "" {
			u.AddProfile(name.Profile)
		}
	}
}

func (u Use) sharingRemedy() string {
	switch {
	case u.Shares:
		return "Shares or replicas are in use, so limit sharing to the nodes that need it, or upgrade to Kubernetes 1.38."
	case u.Incomplete:
		return "If no pod uses shares or replicas, set sharing.enabled=false."
	}
	return "No pod uses shares or replicas now, so consider sharing.enabled=false."
}

// partitionsRemedy is empty if the nodes offer only what is used, and list their GPUs first.
func (u Use) partitionsRemedy(nodes []Node) (remedy string) {
	switch {
	case !u.Partitions && !u.Incomplete:
		remedy = "No pod uses a MIG partition now, so consider partitions.enabled=false."
	case !u.Partitions:
		remedy = "The MIG profiles in use are not known. If no pod uses partitions, set partitions.enabled=false; if pods use few profiles, list them in partitions.profiles."
	case u.Incomplete || u.OtherProfiles:
		remedy = "The MIG profiles in use are not known. If pods use few profiles, list them in partitions.profiles."
	case slices.ContainsFunc(nodes, func(n Node) bool { return n.Partitions > 0 && (n.Profiles == 0 || n.Profiles > len(u.Profiles)) }):
		remedy = "To offer only the MIG profiles in use now, consider partitions.profiles={" + strings.Join(u.Profiles, ",") + "}."
	}

	if slices.ContainsFunc(nodes, func(n Node) bool { return n.PartitionsFirst }) {
		remedy += " While you offer partitions, set partitions.wholeGPUsFirst=true, unless a DeviceClass of yours selects both GPUs and partitions."
	}
	return strings.TrimSpace(remedy)
}
