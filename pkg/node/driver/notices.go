package driver

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/internal/node/notice"
	"apportion.dev/apportion/pkg/node/mps"
	"apportion.dev/apportion/pkg/node/overrun"
	"apportion.dev/apportion/pkg/node/prepare"
	"apportion.dev/apportion/pkg/ownership"
)

// noticeInterval is how often held devices are looked at. Processes come and go without an event.
const noticeInterval = 5 * time.Second

// notifier writes each [notice.Notice] as an Event, once.
type notifier struct {
	*Driver
	told map[notice.Notice]bool
	// suspects had a process on a device, by its UUID, and no claim, when it last looked. strangers
	// had the time before too.
	suspects, strangers map[string][]types.UID
	// lastHostBytes is what processes outside pods used then, and hostBytes the lesser of the last two readings.
	lastHostBytes, hostBytes map[string]int64
	looked                   time.Time
}

// tellPods also looks when a claim was prepared, as its pod may end at once for what it is to be told.
func (d *Driver) tellPods(ctx context.Context) {
	n := notifier{Driver: d}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(noticeInterval):
		case <-d.claimsSettled:
		}
		n.look(ctx)
	}
}

func (n *notifier) look(ctx context.Context) {
	records, err := n.preparer.Prepared()
	if err != nil {
		return // Whoever needs the records for a pod reports that.
	}
	daemons := n.readMPS(ctx, records)
	all, problem := n.owners.Pods()
	if n.owners == nil || problem != "" {
		return
	}
	pods := map[types.UID]*corev1.Pod{}
	for _, pod := range all {
		pods[pod.UID] = pod
	}

	devices := n.heldDevices(records, pods)
	n.addStrangers(ctx, devices, pods)

	told := map[notice.Notice]bool{}
	for _, uuid := range slices.Sorted(maps.Keys(devices)) {
		device := devices[uuid]
		device.MPSDown = n.lacksMPS(uuid)
		device.MPSSince = daemons[uuid].Since
		for _, news := range notice.Of(*device) {
			if pod := pods[news.Pod]; pod != nil && !n.told[news] && !told[news] {
				n.events.pod(ownership.Consumer{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID}, news.Reason, "%s", news.Message)
			}
			told[news] = true
		}
	}
	n.told = told
}

// readMPS returns the daemons by GPU, and has the statuses of claims follow those that end or return.
func (d *Driver) readMPS(ctx context.Context, records []*prepare.Record) map[string]mps.GPU {
	users := map[string][]types.UID{}
	for _, record := range records {
		for _, device := range record.Devices {
			if device.MPS != nil {
				users[device.GPU] = append(users[device.GPU], record.Claim.UID)
			}
		}
	}

	daemons := map[string]mps.GPU{}
	if len(users) > 0 {
		list, err := d.config.mpsClient().List(ctx)
		if err != nil && !errors.Is(err, mps.ErrUnavailable) && !errors.Is(err, syscall.ECONNREFUSED) {
			klog.FromContext(ctx).V(2).Info("The state of MPS is not known", "err", err)
			return nil
		}
		for _, gpu := range list {
			daemons[gpu.UUID] = gpu
		}
	}

	var down []string
	var changed []types.UID
	for gpu, claims := range users {
		ended := daemons[gpu].PID == 0
		if ended {
			down = append(down, gpu)
		}
		if ended != d.lacksMPS(gpu) {
			changed = append(changed, claims...)
		}
	}

	d.mpsDown.Store(&down)
	for _, claim := range changed {
		d.statuses.Add(claim)
	}
	return daemons
}

func (d *Driver) lacksMPS(gpu string) bool {
	return slices.Contains(ptr.Deref(d.mpsDown.Load(), nil), gpu)
}

// heldDevices has the devices of prepared claims by their UUIDs.
func (d *Driver) heldDevices(records []*prepare.Record, pods map[types.UID]*corev1.Pod) map[string]*notice.Device {
	consumers := map[overrun.Key][]ownership.Consumer{}
	for _, owner := range d.owners.Snapshot().Owners {
		key := overrun.Key{Claim: owner.Claim.UID, Device: owner.Device.Name, ShareID: owner.Device.ShareID}
		consumers[key] = append(consumers[key], owner.Consumers...)
	}
	shares := d.overruns.watchdog.View().Shares

	devices := map[string]*notice.Device{}
	for _, record := range records {
		for _, held := range record.Devices {
			if held.AdminAccess || held.Loan != nil {
				continue
			}
			hold := holdOf(record, held)
			device := cmp.Or(devices[hold.UUID], &notice.Device{Name: hold.Device})
			devices[hold.UUID] = device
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
	return devices
}
