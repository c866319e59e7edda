package driver

import (
	"context"
	"reflect"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

const (
	// reportInterval is how often the status is worked out, and so how often it is written at most.
	// A hang in NVML produces no event to wait for.
	reportInterval = time.Second
	// reportAgain is how often an unchanged GPUNode is read, in case somebody has changed it.
	reportAgain = 10 * time.Minute
	// usageInterval is how long after a write a change of only the usage waits. Every claim changes it.
	usageInterval = 30 * time.Second
)

// gpuNodeWriter keeps the node's GPUNode up to date. It runs on a goroutine of its own.
type gpuNodeWriter struct {
	node   *nodeObject
	status func() fleet.GPUNodeStatus
	write  func(context.Context, *corev1.Node, fleet.GPUNodeStatus) error
	// follow may be nil.
	follow func(ctx context.Context, node string, deleted func())
	name   string
}

// run writes the GPUNode until ctx ends.
func (w gpuNodeWriter) run(ctx context.Context) {
	deleted := make(chan struct{}, 1)
	var following sync.WaitGroup
	defer following.Wait()
	if w.follow != nil {
		following.Go(func() { w.follow(ctx, w.name, func() { signal(deleted) }) })
	}
	tick := time.NewTicker(reportInterval)
	defer tick.Stop()
	var written fleet.GPUNodeStatus
	var due, writtenAt time.Time
	retry := reportInterval
	for {
		select {
		case <-ctx.Done():
			return
		case <-deleted:
			due = time.Time{}
			continue
		case <-tick.C:
		}
		node, status := w.node.Load(), w.status()
		compared := status
		if time.Since(writtenAt) < usageInterval {
			compared.Usage = written.Usage
		}
		if node == nil || reflect.DeepEqual(compared, written) && time.Now().Before(due) {
			continue
		}
		written = status
		writtenAt = time.Now()
		if err := w.write(ctx, node, status); err == nil {
			due, retry = time.Now().Add(reportAgain), reportInterval
		} else if ctx.Err() == nil {
			klog.FromContext(ctx).Error(err, "The GPUNode could not be written and will be tried again; if its kind is unknown, apply the chart's crds directory")
			due = time.Now().Add(wait.Jitter(retry, 1))
			retry = min(2*retry, 30*time.Second)
		}
	}
}
