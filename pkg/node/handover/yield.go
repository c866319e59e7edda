package handover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/util/atomicfile"
)

// With a surge, the DaemonSet controller stops counting a node once its old pod is gone
// (rollingUpdate in pkg/controller/daemon/update.go). A plugin that first worked then could crash
// on every node. So it takes over at once, and stays unready for a [trial]. The old plugin stands by
// meanwhile, and gets the node's lock back whenever the new one ends.

// ErrYielded says that another plugin has asked for the node.
var ErrYielded = errors.New("another plugin takes the node over")

// ErrYieldedInTrial is [ErrYielded] for a plugin whose own trial is not over. An old plugin that has crashed
// asks for the node too, and that must not make the new one ready.
var ErrYieldedInTrial = fmt.Errorf("%w during this one's trial", ErrYielded)

// yieldSocket is where the active plugin takes any connection for the request to yield.
func (h *Handover) yieldSocket() string { return filepath.Join(h.options.Dir, "end.sock") }

// ServeYield calls end with [ErrYielded] at the first request, unless ctx ends before that.
func (h *Handover) ServeYield(ctx context.Context, end func(error)) {
	_ = os.Remove(h.yieldSocket()) // Left by a killed process; Listen fails if it is still there.
	listener, err := net.Listen("unix", h.yieldSocket())
	if err != nil {
		klog.FromContext(ctx).Error(err, "The next plugin can take over only when this one has ended")
		return
	}

	var closer sync.WaitGroup
	defer closer.Wait()
	closer.Go(func() {
		<-ctx.Done()
		_ = listener.Close() // Nothing was written.
	})

	if conn, err := listener.Accept(); err == nil {
		reason := ErrYielded
		if !h.trial.passed(time.Now()) {
			reason = ErrYieldedInTrial
		}
		end(errors.Join(reason, conn.Close()))
	}
}

// letOtherGoFirst cannot await the other plugin's takeover instead, because that plugin may have crashed.
func letOtherGoFirst(ctx context.Context, waiting Waiting) error {
	if err := waiting.Listen(); err != nil {
		return err
	}

	select {
	case <-ctx.Done():
	case <-time.After(atomicfile.LongestPoll):
	}
	return context.Cause(ctx)
}

// askToYield asks again and again, as the active plugin may be starting. It waits until the kubelet
// knows this plugin, or calls would find none.
func (h *Handover) askToYield(ctx context.Context) {
	// Whoever takes the lock writes its file. So the trial restarts whenever the other plugin takes the node
	// back, and still ends beside one that never lets go, because it hangs or is too old.
	var taken *time.Time

	wait.UntilWithContext(ctx, func(context.Context) {
		if !h.registration.holds() {
			return
		}

		var written time.Time
		if info, err := os.Stat(h.lockFile()); err == nil {
			written = info.ModTime()
		}
		if taken == nil || !taken.Equal(written) {
			h.trial.restart(time.Now())
			taken = &written
		}

		if conn, err := net.Dial("unix", h.yieldSocket()); err == nil {
			_ = conn.Close() // Nothing was written.
		}
	}, time.Second)
}
