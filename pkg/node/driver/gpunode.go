package driver

import (
	"context"
	"reflect"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/gpunode"
	"apportion.dev/apportion/pkg/ownership"
)

const (
	// reportInterval is how often the status is worked out, and so how often it is written at most.
	// A hang in NVML produces no event to wait for.
	reportInterval = time.Second
	// reportAgain is how often an unchanged GPUNode is read, in case somebody has deleted it.
	reportAgain = 10 * time.Minute
)

// Status implements [control.Driver].
func (d *Driver) Status() fleet.GPUNodeStatus {
	probed := d.probed.Load()
	facts := gpunode.Facts{
		View: d.seen.Load().View, OnBus: probed.onBus, Hangs: !d.Source.Current(), Probe: probed.problem,
		Version: d.config.Version, DriverRoot: probed.driverRoot, Object: d.node.Load(), Claimants: d.claimants,
	}
	if why := d.unpublished.Load(); why != nil {
		facts.Slices = gpunode.Problem{Reason: fleet.NotPublished, Message: *why}
	}
	if d.fence != nil {
		facts.Fence = new(d.fence.State())
	}
	return gpunode.Status(facts)
}

// claimants names the pods of prepared claims. It is empty only if no claim has a device, or is
// about to get one.
func (d *Driver) claimants() []string {
	var names []string
	if d.preparing.Load() > 0 {
		names = append(names, "a claim that is being prepared")
	}
	records, err := d.preparer.Prepared()
	if err != nil {
		return append(names, "claims whose records cannot be read")
	}
	pods := map[types.UID][]string{}
	for _, owner := range d.owners.Snapshot().Owners {
		for _, pod := range owner.Consumers {
			if pod.State != ownership.Gone {
				pods[owner.Claim.UID] = append(pods[owner.Claim.UID], pod.Namespace+"/"+pod.Name)
			}
		}
	}
	for _, record := range records {
		if names = append(names, pods[record.Claim.UID]...); pods[record.Claim.UID] == nil {
			names = append(names, "claim "+record.Claim.String())
		}
	}
	return names
}

// writeGPUNode keeps the node's GPUNode up to date until ctx ends.
func (d *Driver) writeGPUNode(ctx context.Context) {
	tick := time.NewTicker(reportInterval)
	defer tick.Stop()
	var written fleet.GPUNodeStatus
	var due time.Time
	retry := reportInterval
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		node, status := d.node.Load(), d.Status()
		if node == nil || reflect.DeepEqual(status, written) && time.Now().Before(due) {
			continue
		}
		written = status
		if err := d.WriteGPUNode(ctx, node, status); err == nil {
			due, retry = time.Now().Add(reportAgain), reportInterval
		} else if ctx.Err() == nil {
			klog.FromContext(ctx).Error(err, "The GPUNode could not be written and will be tried again; if its kind is unknown, apply the chart's folder crds")
			due, retry = time.Now().Add(retry), min(2*retry, time.Minute)
		}
	}
}
