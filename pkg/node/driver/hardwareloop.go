package driver

import (
	"context"
	"maps"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/prepare"
)

// hardwareLoop turns events into the node's state and slices: it gives them to [follow.Step], and
// carries out the effects. It runs on the goroutine of [Driver.Run], and is the only writer of the view.
type hardwareLoop struct {
	source   Source
	preparer *prepare.Preparer
	records  claimRecords
	fence    *fencing
	loans    loans
	health   healthStore
	problems problemReporter
	statuses statusQueue
	events   *eventRecorder
	view     *current.View
	// These have other parts look again, and do not block.
	ownersChanged, claimsChanged, probeAgain func()
	now                                      func() time.Time
	// publish runs on a goroutine of publishing, and returns when the slices are written.
	publish    func(context.Context, []devicemodel.Slice) error
	publishing *sync.WaitGroup

	// found takes what the source finds, and happened takes the events of all other parts.
	found    chan inventory.Node
	happened chan follow.Event

	state follow.State
	// due fires when time alone changes the health of a GPU, as measured by the clock now. It is nil
	// while that is not expected.
	due <-chan time.Time

	// reread has the answer to [follow.ReadAgain], and is nil unless that is under way. Until late
	// fires, the loop waits for nothing else. readTwice is true if another was asked for meanwhile.
	reread    chan follow.Reread
	late      <-chan time.Time
	readTwice bool
	readings  sync.WaitGroup
}

// rereadPatience is how long a reading holds up the other events. They come in their order on a
// healthy node, and a hang of that reading can still be published.
const rereadPatience = 5 * time.Second

func newHardwareLoop(in inputs, c core, probeAgain func()) *hardwareLoop {
	return &hardwareLoop{
		source: in.Source, publish: in.publisher.publish, publishing: &in.publisher.running, view: in.view, now: in.now,
		preparer: c.preparer, records: c.records, fence: c.fence, loans: c.loans, statuses: c.statuses, events: c.events,
		health:        healthStore{dir: in.config.healthDir()},
		problems:      problemReporter{owners: c.owners.Snapshot, events: c.events, metrics: in.Metrics},
		ownersChanged: c.owners.Changed, claimsChanged: c.holders.wake, probeAgain: probeAgain,
		found: make(chan inventory.Node), happened: c.toLoop, state: in.config.firstState(),
	}
}

// firstState is the state of a plugin that has not read its hardware yet.
func (c Config) firstState() follow.State {
	return follow.New(c.Policy.ForDriver(c.DriverName), c.BootID)
}

// watchSource hands the loop what the source finds, until ctx ends. It runs on a goroutine of its own.
func (l *hardwareLoop) watchSource(ctx context.Context) {
	l.source.Watch(ctx, func(node inventory.Node) { send(ctx, l.found, node) })
}

// run takes events and carries out the effects that package follow decides on, until the driver
// ends. It returns the reason, which is the cause of ctx if that ended.
func (l *hardwareLoop) run(ctx context.Context) error {
	for {
		if end := l.handle(ctx, l.next(ctx)); end != nil {
			return end.Err
		}
		if l.readTwice && l.reread == nil {
			l.startReading(ctx)
		}
	}
}

// next waits for the next event.
func (l *hardwareLoop) next(ctx context.Context) follow.Event {
	for {
		// A nil channel is never ready.
		found := l.found
		happened := l.happened
		fenceChanged := l.fence.changed
		due := l.due
		if l.late != nil {
			found = nil
			happened = nil
			fenceChanged = nil
			due = nil
		}

		select {
		case <-ctx.Done():
			return follow.Stop{Err: context.Cause(ctx)}
		case <-l.late:
			l.late = nil
		case reading := <-l.reread:
			l.reread = nil
			l.late = nil
			return reading
		case <-found:
			// An Xid must not wait for a reading that is slow. That one may be older, so another follows it.
			l.readTwice = l.reread != nil
			// The node that has waited for the loop would undo a later reading.
			return follow.Found{Node: l.source.Newest(), Held: l.readHeld(ctx), Lent: l.loans.lent(ctx)}
		case <-fenceChanged:
			return follow.FenceChanged{State: l.fence.watcher.State()}
		case <-due:
			return follow.Due{}
		case event := <-happened:
			return event
		}
	}
}

// handle takes one step and carries out its effects. It returns the effect that ends the driver.
func (l *hardwareLoop) handle(ctx context.Context, event follow.Event) *follow.End {
	var effects []follow.Effect
	l.state, effects = follow.Step(l.state, event, l.now())
	for _, effect := range effects {
		switch effect := effect.(type) {
		case follow.Show:
			l.show(ctx, effect.View)
		case follow.ReadAgain:
			l.startReading(ctx)
		case follow.SaveHealth:
			if err := l.health.save(effect); err != nil {
				klog.FromContext(ctx).Error(err, "The health of GPUs could not be saved; this is tried again with the next reading")
				l.state, _ = follow.Step(l.state, follow.HealthNotSaved{}, l.now())
			}
		case follow.LookAgain:
			l.due = nil
			if !effect.At.IsZero() {
				l.due = time.After(effect.At.Sub(l.now()))
			}
		case follow.Publish:
			l.publishing.Go(func() {
				send[follow.Event](ctx, l.happened, follow.Published{Err: l.publish(ctx, effect.Slices)})
			})
		case follow.Reconcile:
			if err := l.preparer.Reconcile(ctx); err != nil {
				// Trouble with one claim must not keep the node from serving the others.
				klog.FromContext(ctx).Error(err, "Some claims could not be repaired; they are tried again")
			}
		case follow.Repair:
			klog.FromContext(ctx).Info("The NVIDIA driver or its device nodes changed", "from", effect.From, "to", effect.To)
			l.probeAgain()
			if err := l.preparer.Repair(ctx); err != nil {
				klog.FromContext(ctx).Error(err, "Some claims could not be repaired for the new driver")
			}
		case follow.RenewStatus:
			l.renewStatus(ctx)
		case follow.LookAtClaims:
			l.claimsChanged()
		case follow.Warn:
			l.events.node(effect.Reason, "%s", effect.Message)
		case follow.End:
			return &effect
		}
	}
	return nil
}

func (l *hardwareLoop) show(ctx context.Context, v follow.View) {
	before := l.view.Replace(v)
	l.ownersChanged()
	l.problems.report(ctx, before, v)
}

// startReading reads the hardware on another goroutine, because any call to NVML may hang. A reading
// that is under way may be older than the reason for this one, so another follows it.
func (l *hardwareLoop) startReading(ctx context.Context) {
	l.readTwice = l.reread != nil
	if l.readTwice {
		return
	}

	reread := make(chan follow.Reread, 1)
	l.reread = reread
	l.late = time.After(rereadPatience)
	l.readings.Go(func() {
		if reading, ok := l.readAgain(ctx); ok {
			reread <- reading
		}
	})
}

// readAgain reads the hardware between two looks at the records, with the partitions that
// were released in between. It returns false if ctx ended.
func (l *hardwareLoop) readAgain(ctx context.Context) (follow.Reread, bool) {
	released := l.preparer.NoteReleased()
	before := l.readHeld(ctx)
	lent := l.loans.lent(ctx)

	node, err := l.source.Snapshot(ctx)

	after := l.readHeld(ctx)
	maps.Copy(lent, l.loans.lent(ctx))
	return follow.Reread{Node: node, Before: before, After: after, Released: released(), Used: l.records.usedGPUs(), Lent: lent}, err == nil
}

func (l *hardwareLoop) readHeld(ctx context.Context) follow.Held {
	held, err := l.preparer.Held()
	if err != nil {
		klog.FromContext(ctx).Error(err, "The records of claims could not be read; their partitions may be taken for an administrator's")
	}
	return held
}

// renewStatus queues a status write for all prepared claims. An unchanged status costs the API
// server no write.
func (l *hardwareLoop) renewStatus(ctx context.Context) {
	prepared, err := l.records()
	if err != nil {
		klog.FromContext(ctx).Error(err, "Status of prepared claims is not written again")
	}
	for _, record := range prepared {
		l.statuses.AddAfter(record.Claim.UID, statusDelay)
	}
}
