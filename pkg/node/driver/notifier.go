package driver

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/notice"
	"apportion.dev/apportion/pkg/node/overrun"
	"apportion.dev/apportion/pkg/node/prepare"
	"apportion.dev/apportion/pkg/ownership"
	ownershipnode "apportion.dev/apportion/pkg/ownership/node"
)

// noticeInterval is how often held devices are looked at. Processes come and go without an event.
const noticeInterval = 5 * time.Second

// notifier writes each [notice.Notice] as an Event, once. It runs on a goroutine of its own.
type notifier struct {
	records claimRecords
	view    *current.View
	// owners and watchdog are nil without ownership.
	owners   *ownershipnode.Owners
	watchdog *overrun.Watchdog
	mps      *mpsWatcher
	users    *unclaimedUsers
	events   *eventRecorder
	// claimsSettled has a value shortly after claims have changed.
	claimsSettled <-chan struct{}

	// notified are the notices that held at the last look.
	notified map[notice.Notice]bool
}

func newNotifier(in inputs, c core, mps *mpsWatcher, claimsSettled <-chan struct{}) *notifier {
	return &notifier{
		records: c.records, view: in.view, owners: c.owners, watchdog: c.overruns.watchdog, events: c.events, mps: mps, claimsSettled: claimsSettled,
		users: &unclaimedUsers{podUID: types.UID(in.config.PodUID), owners: c.owners.Snapshot, hostProc: in.HostProc, processMemory: in.ProcessMemory},
	}
}

// run looks until ctx ends. It also looks when a claim was prepared, as its pod may end at once
// for what it is to be told.
func (n *notifier) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(noticeInterval):
		case <-n.claimsSettled:
		}
		n.look(ctx)
	}
}

func (n *notifier) look(ctx context.Context) {
	records, err := n.records()
	if err != nil {
		return // Whoever needs the records for a pod reports that.
	}
	daemons := n.mps.read(ctx, records)
	all, problem := n.owners.Pods()
	if n.owners == nil || problem != "" {
		return
	}
	pods := map[types.UID]*corev1.Pod{}
	for _, pod := range all {
		pods[pod.UID] = pod
	}

	devices, gpuOf := n.heldDevices(records, pods)
	n.users.addTo(ctx, devices, gpuOf, pods)

	notified := map[notice.Notice]bool{}
	for _, uuid := range slices.Sorted(maps.Keys(devices)) {
		device := devices[uuid]
		device.MPSDown = n.mps.isDown(uuid)
		device.MPSSince = daemons[uuid].Since
		for _, news := range notice.Of(*device) {
			if pod := pods[news.Pod]; pod != nil && !n.notified[news] && !notified[news] {
				n.events.pod(ownership.Consumer{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID}, news.Reason, "%s", news.Message)
			}
			notified[news] = true
		}
	}
	n.notified = notified
}

// heldDevices has the devices of prepared claims by their UUIDs, and the UUID of each one's GPU.
func (n *notifier) heldDevices(records []*prepare.Record, pods map[types.UID]*corev1.Pod) (devices map[string]*notice.Device, gpuOf map[string]string) {
	consumers := map[overrun.Key][]ownership.Consumer{}
	for _, owner := range n.owners.Snapshot().Owners {
		key := overrun.Key{Claim: owner.Claim.UID, Device: owner.Device.Name, ShareID: owner.Device.ShareID}
		consumers[key] = append(consumers[key], owner.Consumers...)
	}
	shares := n.watchdog.View().Shares

	devices = map[string]*notice.Device{}
	gpuOf = map[string]string{}
	for _, record := range records {
		for _, held := range record.Devices {
			if held.AdminAccess || held.Loan != nil {
				continue
			}
			hold := holdOf(record, held)
			device := cmp.Or(devices[hold.UUID], &notice.Device{Name: hold.Device})
			devices[hold.UUID] = device
			gpuOf[hold.UUID] = held.GPU
			device.Bytes = max(device.Bytes, held.TotalBytes)
			device.SharedBytes += held.ShareBytes()

			for _, user := range shares[hold.Key()].Overrun.Users {
				device.Offenders = append(device.Offenders, user.Pod.UID)
			}
			for _, consumer := range consumers[hold.Key()] {
				for _, c := range consumer.Containers {
					if pod := pods[consumer.UID]; pod != nil {
						device.Holders = append(device.Holders, notice.Holder{Pod: pod, Container: c.Name, MPS: held.MPS != nil})
					}
				}
			}
		}
	}

	for _, gpu := range n.view.Load().Node.GPUs {
		if device := devices[gpu.UUID]; device != nil && gpu.ReservedMemoryBytes != nil {
			device.DriverBytes = int64(*gpu.ReservedMemoryBytes)
		}
	}
	return devices, gpuOf
}
