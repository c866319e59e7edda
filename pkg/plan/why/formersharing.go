package why

import (
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/util/spelling"
)

// The advice in this file is for pods that were written for another way of sharing GPUs.

func (a *Answer) withoutClaimText() string {
	for _, g := range a.Nodes.Groups {
		if g.Devices != nil && g.Devices.WithoutClaim > 0 {
			return "Stop the pods that use GPUs without a claim, or recreate them with a GPU request: `apportion doctor " + g.Names[0] + "` names them."
		}
	}
	return ""
}

// resourceText is for a resource that a node does not have at all.
func (a *Answer) resourceText() string {
	for _, g := range a.Nodes.Groups {
		if g.Shortage == nil || !g.Shortage.Total.IsZero() {
			continue
		}

		switch name := g.Shortage.Resource; {
		case name == devicemodel.ResourceSharedGPU:
			return "Request nvidia.com/gpu instead, or set the chart values sharing.replicas and sharing.rename: see docs/guides/replicas.md."
		case name == gpurequest.HAMiPriority:
			return "Remove " + string(name) + ", which only HAMi's scheduler accepts."
		case spelling.Distance(strings.ToLower(string(name)), devicemodel.ResourceGPU) <= 2 && name != devicemodel.ResourceGPU:
			return "If " + string(name) + " is a misspelling, request " + devicemodel.ResourceGPU + " instead."
		case deviceset.PartitionClassRemedy(name) != "":
			return "Request the partition with apportion.dev/partition-memory, or " + deviceset.PartitionClassRemedy(name) + "."
		}
	}
	return ""
}

func (a *Answer) renamedText() string {
	for _, g := range a.groupsInTheWay() {
		if g.Cause == diagnosis.NoMatch && g.Devices.Renamed &&
			slices.ContainsFunc(a.choices(g.Devices), func(c Choice) bool { return strings.HasPrefix(c.Class, "extended.") }) {
			return "Request " + devicemodel.ResourceSharedGPU + " instead, which is the name of these GPUs' replicas (sharing.rename)."
		}
	}
	return ""
}
