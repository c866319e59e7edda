package main

import (
	"fmt"
	"strings"
	"time"

	"apportion.dev/apportion/bench/allocator/internal/measure"
	"apportion.dev/apportion/bench/allocator/internal/setting"
)

// row is one question, with limits on what the answer may cost.
type row struct {
	name    string
	setting func() (setting.Setting, error)
	// kubeScheduler and karpenter are the least that a peer's time divided by ours may be in the same
	// run, 0 for no limit. They are about a third of what was measured, so only a regression fails.
	kubeScheduler, karpenter float64
	// cold rows are also measured with empty caches.
	cold bool
}

// Names of rows that are compared with each other.
const (
	oneShape  = "700 types x 8 GPUs, all 8: 1 shape"
	allShapes = "700 types x 8 GPUs, all 8: 700 shapes"
)

// hopeless is the limit where kube-scheduler's search takes seconds, or is cut off.
const hopeless = 1000

func rows() []row {
	return []row{
		{name: "1 node, 1 of 8 GPUs", setting: func() (setting.Setting, error) { return setting.OneNode(1), nil }, kubeScheduler: 3, cold: true},
		{name: "1 node, 8 of 8 GPUs", setting: func() (setting.Setting, error) { return setting.OneNode(8), nil }, kubeScheduler: 10, cold: true},
		{name: "1 node of 208 devices, 1 GPU", setting: func() (setting.Setting, error) { return setting.RealNode("GPU") }, kubeScheduler: 25, cold: true},
		{name: "1 node of 208 devices, 1 partition", setting: func() (setting.Setting, error) { return setting.RealNode("partition") }, kubeScheduler: 10, cold: true},
		{name: "the whole catalog, 1 GPU", setting: setting.Catalog, kubeScheduler: 20, cold: true},
		{name: oneShape, setting: func() (setting.Setting, error) { return setting.Types(700, 1), nil }, kubeScheduler: 20, karpenter: 20, cold: true},
		{name: "700 types x 8 GPUs, all 8: 10 shapes", setting: func() (setting.Setting, error) { return setting.Types(700, 10), nil }, kubeScheduler: 20, karpenter: 20},
		{name: allShapes, setting: func() (setting.Setting, error) { return setting.Types(700, 700), nil }, kubeScheduler: 10, cold: true},
		{name: "8 GPUs in 1 request, and no NIC", setting: func() (setting.Setting, error) { return setting.NoNIC(8, 1), nil }, kubeScheduler: 40},
		{name: "16 GPUs in 1 request, and no NIC", setting: func() (setting.Setting, error) { return setting.NoNIC(16, 1), nil }, kubeScheduler: hopeless},
		{name: "32 GPUs in 1 request, and no NIC", setting: func() (setting.Setting, error) { return setting.NoNIC(32, 1), nil }, kubeScheduler: hopeless},
		{name: "32 GPUs in 32 requests, and no NIC", setting: func() (setting.Setting, error) { return setting.NoNIC(32, 32), nil }, kubeScheduler: hopeless},
		{name: "11 of 10 GPUs", setting: func() (setting.Setting, error) { return setting.OneTooFew(11), nil }, kubeScheduler: 150},
		{name: "32 of 31 GPUs", setting: func() (setting.Setting, error) { return setting.OneTooFew(32), nil }, kubeScheduler: hopeless},
		{name: "10 of 20 partitions, counter short by 1", setting: func() (setting.Setting, error) { return setting.PartitionsOneShort(20), nil }, kubeScheduler: hopeless},
		{name: "16 of 32 partitions, counter short by 1", setting: func() (setting.Setting, error) { return setting.PartitionsOneShort(32), nil }, kubeScheduler: hopeless},
		{name: "50 types x 8 GPUs, a NIC only in the last", setting: func() (setting.Setting, error) { return setting.LastHasNIC(50), nil }, kubeScheduler: 300},
		{name: "5,000 nodes x 8 GPUs, new node in a zone", setting: func() (setting.Setting, error) { return setting.NewNodeInZone(5000), nil }, kubeScheduler: 4},
		{name: "5,000 nodes x 8 GPUs, asked all in a zone", setting: func() (setting.Setting, error) { return setting.FullNodesInZone(5000), nil }, kubeScheduler: 5},
		{name: "5,000 pools x 8 GPUs of zones", setting: func() (setting.Setting, error) { return setting.PoolsInZones(5000), nil }, kubeScheduler: 300},
	}
}

// target describes the row's limits in words.
func (r row) target() string {
	var parts []string
	if r.kubeScheduler > 0 {
		parts = append(parts, fmt.Sprintf("%g x faster than kube-scheduler", r.kubeScheduler))
	}
	if r.karpenter > 0 {
		parts = append(parts, fmt.Sprintf("%g x faster than Karpenter", r.karpenter))
	}
	return strings.Join(parts, ", ")
}

// missed names the targets that results miss. The first result is ours, then come those
// of kube-scheduler and Karpenter.
func (r row) missed(results []measure.Result) []string {
	var missed []string
	complain := func(format string, args ...any) {
		missed = append(missed, r.name+": "+fmt.Sprintf(format, args...))
	}
	ours := results[0]
	if ours.Over {
		complain("not decided in %s", duration(ours.Median))
	}
	if ratio := measure.Ratio(results[1], ours); ratio < r.kubeScheduler {
		complain("%.1f times as fast as kube-scheduler, and not at least %g", ratio, r.kubeScheduler)
	}
	if ratio := measure.Ratio(results[2], ours); ratio < r.karpenter {
		complain("%.1f times as fast as Karpenter, and not at least %g", ratio, r.karpenter)
	}
	return missed
}

// shapesMissed compares types of one shape with the same number of types of different shapes.
// If the cost grew with the number of types, the two would be alike.
func shapesMissed(took map[string]time.Duration) []string {
	one, all := took[oneShape], took[allShapes]
	if one == 0 || all == 0 || one <= all*3/4 {
		return nil
	}
	return []string{fmt.Sprintf("%s: %s, and not at most three quarters of the %s for as many shapes", oneShape, duration(one), duration(all))}
}
