package inventory

import (
	"slices"
	"strings"
)

// NVLinkGroups returns the sets of GPUs that can reach each other over NVLink, as indices
// into n.GPUs. GPUs are in one group if a chain of direct links (bridges) joins them, or
// if each has a link to an NVSwitch: a node has one NVSwitch fabric. A link counts if
// either end reports it. Groups have at
// least two members; members are in ascending order and groups are ordered by
// their first member.
func NVLinkGroups(n Node) [][]int {
	var groups [][]int
	grouped := map[int]bool{}
	for first := range n.GPUs {
		if grouped[first] {
			continue
		}
		group := []int{first}
		// The group grows while it is iterated over.
		for i := 0; i < len(group); i++ {
			grouped[group[i]] = true
			for j := range n.GPUs {
				if !grouped[j] && linked(n.GPUs[group[i]], n.GPUs[j]) {
					grouped[j] = true
					group = append(group, j)
				}
			}
		}
		if len(group) > 1 {
			slices.Sort(group)
			groups = append(groups, group)
		}
	}
	return groups
}

// linked says whether two GPUs have a link to each other, or both have one to an NVSwitch.
func linked(a, b GPU) bool {
	reports := func(from, to GPU) bool {
		return slices.ContainsFunc(from.NVLink.Peers, func(peer string) bool { return to.PCIBusID != "" && strings.EqualFold(peer, to.PCIBusID) })
	}
	return a.NVLink.Switch && b.NVLink.Switch || reports(a, b) || reports(b, a)
}
