// Package handover decides which of a node's kubelet plugins is the active one. It knows nothing
// about GPUs.
//
// While the DaemonSet is updated a node has two plugins, and the kubelet calls the newer one. Only
// the holder of a file lock does anything on the node: which partitions are the plugin's own is
// known for certain only within one process. The other passes the kubelet's calls on to it.
package handover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/util/atomicfile"
)

// Options say where a node's plugins meet.
type Options struct {
	// Dir is the directory that the plugins share, and Socket is where this one serves the kubelet.
	Dir, Socket string
	// RegistrationSocket returns where the plugin with the socket dra-INSTANCE.sock registers.
	RegistrationSocket func(instance string) string
	// Trial is how long a plugin that asks the active one to yield stays unready.
	Trial time.Duration
	// AwaitKubelet keeps the plugin unready while the kubelet does not know it.
	AwaitKubelet bool
}

// Handover takes the node from the previous plugin. Any goroutine may call its methods.
type Handover struct {
	options Options
	// calls is held for reading by each call from the kubelet, and for writing once the plugin
	// takes no more.
	calls sync.RWMutex
	// answered is when the last call about claims ended, and nil before the first.
	answered atomic.Pointer[time.Time]
	// active is closed when this plugin prepares claims itself.
	active chan struct{}
	// ready is true while the plugin stands by to take over, and while it serves.
	ready        atomic.Bool
	registration registration
	trial        trial
}

// New returns the handover of a plugin that does not hold the node's lock yet.
func New(o Options) *Handover {
	return &Handover{options: o, active: make(chan struct{}), trial: trial{length: o.Trial}}
}

// Waiting says what a plugin does while another one holds the node's lock. With the zero value, it
// only waits, and is not ready.
type Waiting struct {
	// Check fails if the plugin could not take over. It may be nil.
	Check func(context.Context) error
	// Listen starts the servers that the plugin runs while it waits.
	Listen func() error
	// AskToYield asks the other plugin for the node, and requires a trial of this one.
	AskToYield bool
	// HasYielded gives the plugin that asked time to take the lock. Otherwise this one could take it back
	// again and again, until the other's trial is over without a takeover. It needs Listen.
	HasYielded bool
}

// lockFile contains the path of its holder's socket.
func (h *Handover) lockFile() string { return filepath.Join(h.options.Dir, "active.lock") }

// Lock returns when this plugin holds the node's lock, which it does until the file is closed.
func (h *Handover) Lock(ctx context.Context, waiting Waiting) (*os.File, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	if waiting.HasYielded {
		h.trial.require() // It has a length only for a plugin that has yielded during its trial.
		if err := letOtherGoFirst(ctx, waiting); err != nil {
			return nil, err
		}
	}

	// A plugin that has yielded waits only for the longest poll before it takes the lock back. An ordinary
	// poll would race with it.
	takeLock := atomicfile.Lock
	if waiting.AskToYield {
		takeLock = atomicfile.LockEagerly
	}
	lock, err := takeLock(ctx, h.lockFile(), func() error {
		klog.FromContext(ctx).Info("Another plugin is active on this node; this one takes over when it ends")
		if waiting.Listen == nil {
			return nil
		}
		if waiting.Check != nil {
			if err := waiting.Check(ctx); err != nil {
				return fmt.Errorf("not replacing the plugin that is active on this node: %w; correct the settings, or delete that plugin's pod to replace it anyway", err)
			}
		}

		if waiting.AskToYield {
			h.trial.require()
			asking.Go(func() { h.askToYield(ctx) })
		}
		// The other plugin's pod is not deleted until this one is ready.
		h.ready.Store(true)
		return waiting.Listen()
	})
	h.ready.Store(false)
	if err != nil {
		return nil, err
	}

	_, err = lock.WriteAt([]byte(h.options.Socket+"\n"), 0)
	if err = errors.Join(err, h.removeDeadSockets()); err != nil {
		// A full disk must not keep pods from ending.
		klog.FromContext(ctx).Error(err, "The next update of the plugin may delay pods")
	}
	return lock, nil
}

// removeDeadSockets removes the sockets of killed drivers, which the kubelet would retry forever.
func (h *Handover) removeDeadSockets() error {
	sockets, err := filepath.Glob(filepath.Join(h.options.Dir, "dra*.sock"))
	errs := []error{err}
	for _, socket := range sockets {
		conn, err := net.Dial("unix", socket)
		if err == nil {
			errs = append(errs, conn.Close())
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			_, instance, _ := strings.Cut(strings.TrimSuffix(filepath.Base(socket), ".sock"), "-")
			errs = append(errs, os.RemoveAll(h.options.RegistrationSocket(instance)), os.RemoveAll(socket))
		}
	}
	return errors.Join(errs...)
}

// Activate lets the kubelet's calls about claims through to this plugin. It must be called only
// once, with the lock.
func (h *Handover) Activate() { close(h.active) }

// IsActive reports whether [Handover.Activate] was called.
func (h *Handover) IsActive() bool {
	select {
	case <-h.active:
		return true
	default:
		return false
	}
}

// MarkServing says that all parts of the active plugin run, until stopped is called.
func (h *Handover) MarkServing() (stopped func()) {
	h.trial.restart(time.Now())
	h.ready.Store(true)
	return func() { h.ready.Store(false) }
}

// PassesReadiness is the answer to the kubelet's readiness probe. It must not depend on the API
// server: during an outage, Kubernetes would replace all unready plugins at once.
func (h *Handover) PassesReadiness(now time.Time) bool {
	return h.ready.Load() && h.trial.passed(now) && (!h.options.AwaitKubelet || h.registration.holds())
}
