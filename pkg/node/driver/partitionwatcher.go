package driver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/mig"
	"apportion.dev/apportion/pkg/node/prepare"
	"apportion.dev/apportion/pkg/node/refusing"
	"apportion.dev/apportion/pkg/protocol/nodeproblem"
	"apportion.dev/apportion/pkg/util/display"
)

// partitionWatcher tells the loop on which GPUs the NVIDIA driver keeps refusing partitions. The
// kubelet's calls report to it, and it runs on a goroutine of its own. Nothing is stored, so a restart
// ends every pause.
type partitionWatcher struct {
	view   *current.View
	events *eventRecorder
	toLoop chan<- follow.Event
	now    func() time.Time

	mu      sync.Mutex
	history refusing.History
	// changed has a value when run has yet to see the history.
	changed chan struct{}
}

func newPartitionWatcher(in inputs, c core) *partitionWatcher {
	return &partitionWatcher{view: in.view, events: c.events, toLoop: c.toLoop, now: in.now, changed: make(chan struct{}, 1)}
}

// made notes that a partition was made on a GPU.
func (w *partitionWatcher) made(gpu string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.history.Made(gpu)
	signal(w.changed)
}

// note takes the error of a Prepare, and returns it with advice for the pod. It asks for another
// device only once the GPU's partitions are tainted: before that, a new pod would get the same one.
func (w *partitionWatcher) note(err error) error {
	refusal, refused := errors.AsType[*mig.RefusedError](err)
	// A call that hangs keeps NVML open, which may be all that the NVIDIA driver objects to.
	if !refused || slices.ContainsFunc(w.view.Load().Model.Devices, func(d devicemodel.Device) bool { return d.Hangs() }) {
		return err
	}

	w.mu.Lock()
	w.history.Refused(refusal, w.now())
	earned := w.history.Earned(refusal.GPU, w.now())
	w.mu.Unlock()
	signal(w.changed)

	if !slices.ContainsFunc(w.view.Load().Model.DevicesOf(refusal.GPU), func(d devicemodel.Device) bool { return d.Refused }) {
		return err
	}
	if earned {
		err = lastingError{err}
	}
	return prepare.Reschedule(fmt.Errorf("%w; this GPU no longer offers partitions, so delete the pod to have it scheduled again", err))
}

// run follows the history and the NVIDIA driver until ctx ends.
func (w *partitionWatcher) run(ctx context.Context) {
	var reported follow.Problem
	var driver string
	for {
		view := w.view.Load()
		// A driver that is released or unloaded may come back with other settings.
		if view.Node.DriverVersion.Raw != driver || !inventory.DriverUsable(view.Node) {
			w.forget()
		}
		driver = view.Node.DriverVersion.Raw

		paused, first := w.paused(view.Node.GPUs)
		problem := refusalProblem(paused, first)
		sameGPUs := slices.Equal(paused, reported.GPUs)
		if !sameGPUs {
			w.announce(ctx, problem)
		}
		if !sameGPUs || problem.Message != reported.Message {
			send[follow.Event](ctx, w.toLoop, problem)
		}
		reported = problem

		var ends <-chan time.Time
		if len(paused) > 0 {
			ends = time.After(first.Until.Sub(w.now()))
		}
		select {
		case <-ctx.Done():
			return
		case <-view.Replaced():
		case <-w.changed:
		case <-ends:
		}
	}
}

func (w *partitionWatcher) forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.history = refusing.History{}
}

// paused returns the UUIDs of the paused GPUs, and the pause that ends first.
func (w *partitionWatcher) paused(gpus []inventory.GPU) (uuids []string, first refusing.Pause) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for _, gpu := range gpus {
		pause, paused := w.history.PauseOf(gpu.UUID, w.now())
		if !paused || (gpu.MIG.Capable != nil && !*gpu.MIG.Capable) {
			continue
		}
		if len(uuids) == 0 || pause.Until.Before(first.Until) {
			first = pause
		}
		uuids = append(uuids, gpu.UUID)
	}
	return uuids, first
}

func refusalProblem(paused []string, first refusing.Pause) follow.Problem {
	if len(paused) == 0 {
		return follow.Problem{Reason: fleet.PartitionsRefused}
	}
	return follow.Problem{Reason: fleet.PartitionsRefused, GPUs: paused, Message: fmt.Sprintf(
		"the NVIDIA driver keeps refusing to create partitions, so none is created on demand on %s until %s; whole GPUs and shares still work. "+
			"To fix this, %s, and then restart the kubelet plugin. The error was: %v",
		display.Some(paused, 2), first.Until.UTC().Format(time.RFC3339), nodeproblem.Remedy(fleet.PartitionsRefused), first.Refusal)}
}

// announce writes an Event.
func (w *partitionWatcher) announce(ctx context.Context, problem follow.Problem) {
	klog.FromContext(ctx).Info("The GPUs that refuse partitions changed", "gpus", problem.GPUs)
	if len(problem.GPUs) == 0 {
		w.events.recorder.Event(w.events.nodeRef, corev1.EventTypeNormal, "PartitionsOfferedAgain", "Partitions are created on demand again")
	} else {
		w.events.node("PartitionsRefused", "Partitions are tainted: %s", problem.Message)
	}
}
