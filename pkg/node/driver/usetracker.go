package driver

import (
	"slices"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/overrun"
	"apportion.dev/apportion/pkg/node/prepare"
)

// useTracker works out how much of each device the prepared claims hold, which decides the order of
// devices and the labels of remainders. It runs on the goroutine of [holders].
type useTracker struct {
	records claimRecords
	view    *current.View
	// watchdog is nil without ownership.
	watchdog *overrun.Watchdog
	gone     func() gone
	// occupied is [memoryWatcher.latest].
	occupied func() map[string]uint64
	// labelsChanged wakes the writer of the labels of remainders. It is nil without packing.
	labelsChanged chan<- struct{}

	use atomic.Pointer[devicemodel.Use]
}

func newUseTracker(in inputs, c core, gone func() gone, occupied func() map[string]uint64) *useTracker {
	t := &useTracker{records: c.records, view: in.view, watchdog: c.overruns.watchdog, gone: gone, occupied: occupied}
	if in.config.Packing {
		t.labelsChanged = c.node.changed
	}
	return t
}

// latest returns the use that was worked out last. Any goroutine may call it.
func (t *useTracker) latest() devicemodel.Use { return ptr.Deref(t.use.Load(), nil) }

// withUse adds what prepared claims hold, and has the labels of remainders follow.
func (t *useTracker) withUse(claims follow.ClaimsChanged) follow.ClaimsChanged {
	// Whoever needs unreadable records for a pod reports them. Here they only cost a worse choice.
	records, err := t.records()
	if err != nil {
		return claims
	}

	claims.Use = useOf(records, t.view.Load().Model)
	claims.Gone = t.gone().evict
	claims.Last = overrunDevices(t.watchdog.View())
	for _, name := range claims.Last {
		claims.Use[name] = 1 // It has no remainder to offer.
	}

	// A GPU that is in use cannot be partitioned either.
	occupied := t.occupied()
	for _, device := range t.view.Load().Model.Devices {
		if len(occupied) > 0 && occupied[device.Name.Whole().String()] > 0 {
			claims.Last = append(claims.Last, device.API.Name)
		}
	}
	claims.Last = slices.Compact(slices.Sorted(slices.Values(claims.Last)))

	t.use.Store(&claims.Use)
	if t.labelsChanged != nil {
		signal(t.labelsChanged)
	}
	return claims
}

func useOf(records []*prepare.Record, model *devicemodel.Model) devicemodel.Use {
	use := devicemodel.Use{}
	for _, record := range records {
		for i := range record.Devices {
			held := &record.Devices[i]
			if device, known := model.HeldDevice(held.Device); known && !held.AdminAccess {
				use.Add(device, func(capacity string) resource.Quantity {
					amount, _ := resource.ParseQuantity(held.Consumed[capacity]) // None is zero.
					return amount
				})
			}
		}
	}
	return use
}
