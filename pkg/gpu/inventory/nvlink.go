package inventory

import (
	"slices"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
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

// nvlink reads the active links and their other ends.
func (g *gpuReading) nvlink() {
	if !g.pass.symbols.Has("nvmlDeviceGetNvLinkState") {
		return
	}
	for link := range nvml.NVLINK_MAX_LINKS {
		state, ret := g.dev.GetNvLinkState(link)
		if !g.ok("NVLink state", ret) || state != nvml.FEATURE_ENABLED {
			continue
		}
		kind := nvml.NVLINK_DEVICE_TYPE_UNKNOWN
		if g.pass.symbols.Has("nvmlDeviceGetNvLinkRemoteDeviceType") {
			if k, ret := g.dev.GetNvLinkRemoteDeviceType(link); g.ok("type of NVLink peer", ret) {
				kind = k
			}
		}
		switch kind {
		case nvml.NVLINK_DEVICE_TYPE_SWITCH:
			g.gpu.NVLink.Switch = true
		case nvml.NVLINK_DEVICE_TYPE_GPU, nvml.NVLINK_DEVICE_TYPE_UNKNOWN:
			if peer := g.nvlinkPeer(link); peer != "" {
				g.gpu.NVLink.Peers = append(g.gpu.NVLink.Peers, peer)
			}
		}
	}
	slices.Sort(g.gpu.NVLink.Peers)
	g.gpu.NVLink.Peers = slices.Compact(g.gpu.NVLink.Peers)
}

// nvlinkPeer returns the PCI address at the other end of a link, or "".
func (g *gpuReading) nvlinkPeer(link int) string {
	if !g.pass.symbols.Has("nvmlDeviceGetNvLinkRemotePciInfo_v2|nvmlDeviceGetNvLinkRemotePciInfo") {
		return ""
	}
	info, ret := g.dev.GetNvLinkRemotePciInfo(link)
	if !g.ok("address of NVLink peer", ret) {
		return ""
	}
	address, err := NormalizePCIBusID(cString(info.BusId[:]))
	if err != nil || address == g.gpu.PCIBusID {
		return ""
	}
	return address
}
