//go:build linux && cgo

package inventory

import (
	"context"
	"reflect"
	"slices"
	"time"

	"k8s.io/klog/v2"
)

// Watch implements [Source]. It reads at each poll, and when NVML reports events
// (an XID, a change of the MIG layout) where it does so. An XID is reported before
// the hardware is read.
func (n *NVML) Watch(ctx context.Context, changed func(Node)) {
	ticker := time.NewTicker(n.poll)
	defer ticker.Stop()
	events := &listener{source: n, ended: ctx.Done(), logger: klog.FromContext(ctx), wake: make(chan struct{}, 1)}
	defer events.stop()
	requests, ended := n.followRequests(ctx)
	defer ended()
	retries := &reopener{source: n, events: events}
	defer n.awaitsReopening.Store(false)

	var last *Node
	polled := true
	for {
		paused := n.sitOutPause(ctx, events)
		polled = polled || paused
		if n.wanted() || n.hardwareChanged() {
			// The listener's Init would keep NVML from rescanning for GPUs, and the driver from
			// being given back. Events are lost until it listens again, unless a reading shows
			// their effect.
			events.stop()
		}
		node, news, err := n.look(ctx, last, polled)
		if err != nil {
			return
		}
		// No XID may be lost after the first report. Later reports must not wait for NVML.
		anew := last == nil && events.follow(node, polled)
		if news {
			changed(node)
			last = &node
		}
		if anew || events.follow(node, polled) {
			polled = false
			continue
		}

		retries.follow(node)
		for due := false; !due; {
			due = true
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				polled = true
			case <-requests:
			case <-retries.due:
				due = retries.close(events.logger)
			case <-events.wake:
				polled = false
				last = n.burst(ctx, events.wake, last, changed)
			}
		}
	}
}

// look reads the node, and says whether it differs from what Watch reported last or from
// what Snapshot has returned since.
func (n *NVML) look(ctx context.Context, last *Node, polled bool) (node Node, news bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	asked := n.asked
	n.asked = nil
	how := afterEvent
	if polled {
		how = atPoll
	}
	if node, err = n.snapshot(ctx, how); err != nil {
		return node, false, err
	}
	news = last == nil || !reflect.DeepEqual(*last, node) || asked != nil && !reflect.DeepEqual(*asked, node)
	return node, news, nil
}

// One change of a GPU comes with several events, and a node that makes partitions has
// many. One reading, made when there has been no event for quietTime, but after burstTime
// at the latest, shows all their changes.
const (
	quietTime = 50 * time.Millisecond
	burstTime = 500 * time.Millisecond
)

// burst waits until a burst of events is over. The XIDs among them are reported at
// once: reading a GPU that has just failed may take long. It returns the last node
// that was reported.
func (n *NVML) burst(ctx context.Context, wake <-chan struct{}, last *Node, changed func(Node)) *Node {
	over := time.NewTimer(burstTime)
	defer over.Stop()
	quiet := time.NewTimer(quietTime)
	defer quiet.Stop()
	for {
		if node := n.withXIDs(*last); !slices.EqualFunc(last.GPUs, node.GPUs, sameXIDs) {
			changed(node)
			last = &node
		}
		select {
		case <-ctx.Done():
			return last
		case <-over.C:
			return last
		case <-quiet.C:
			return last
		case <-wake:
			quiet.Reset(quietTime)
		}
	}
}

func sameXIDs(a, b GPU) bool { return reflect.DeepEqual(a.XIDs, b.XIDs) }

// withXIDs is a node with the XIDs that are known now.
func (n *NVML) withXIDs(node Node) Node {
	node.GPUs = slices.Clone(node.GPUs)
	n.xids.fill(node.GPUs)
	return node
}

// hardwareChanged says whether GPUs were bound to the kernel driver or left it since NVML
// was initialised.
func (n *NVML) hardwareChanged() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.initialized && !slices.Equal(n.bound, n.boundAddresses())
}
