package fence

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/protocol/stored"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

// interval is the time between observations. Neither the PodResources API nor NVML's lists of
// processes can be watched.
const interval = 5 * time.Second

// Options say where a Watcher looks.
type Options struct {
	// DevicePluginsDir is the kubelet's folder for device plugins, and PodResourcesSocket its
	// socket of the PodResources API.
	DevicePluginsDir, PodResourcesSocket string
	// RegistrarDir is the kubelet's folder for the registration of plugins, in which a Watcher also
	// makes sockets of its own. DriverName is the name of this DRA driver.
	RegistrarDir, DriverName string
	// CDIDir has the CDI specs of all DRA drivers.
	CDIDir string
	// DevicePluginPod is a part of the name of the device plugin's pods, besides those of NVIDIA's
	// and GKE's; empty for none.
	DevicePluginPod string
	// UntilLabel keeps the fence closed while the Node lacks this label, KEY=VALUE; empty for none.
	UntilLabel string
	// File keeps the state across restarts. Its folder must exist.
	File string
	// Cluster must not block.
	Cluster func() Cluster
	// Processes returns the host's IDs of the processes on GPUs that no claim has, by the GPU's
	// UUID. Proc is the host's /proc; if it is nil, processes are not looked at.
	Processes func() map[string][]int
	Proc      fs.FS
	// Changed is called with the first state and with each that differs from the one before.
	// It must not block.
	Changed func(before, now State)
}

// Watcher keeps the fence of a node up to date. Its methods may be called concurrently.
type Watcher struct {
	o    Options
	wake chan struct{}
	// known is closed when there is a first state to go by.
	known chan struct{}
	state atomic.Pointer[State]

	// mu is held during an observation.
	mu sync.Mutex
	// checkpoint is the kubelet's checkpoint as last read, and running are the pods with processes
	// on GPUs, by UID.
	checkpoint []byte
	running    Holders
	saved      State
	announced  bool
	reminders  reminders
}

// NewWatcher returns a Watcher that starts from the saved state. If that cannot be read, the
// node counts as fenced.
func NewWatcher(ctx context.Context, o Options) *Watcher {
	w := &Watcher{o: o, wake: make(chan struct{}, 1), known: make(chan struct{})}
	data, err := os.ReadFile(o.File)
	if err == nil {
		err = stored.Unmarshal(data, fileVersion, &w.saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		klog.FromContext(ctx).Error(err, "The state of the fence is lost; it stays closed until no device plugin has been seen for a while", "file", o.File)
		w.saved = State{Phase: Fenced}
	}
	w.state.Store(new(w.saved))
	return w
}

// State is the result of the last observation. It must not be modified.
func (w *Watcher) State() State { return *w.state.Load() }

// Wake says that [Options.Cluster] has changed. It does not block. On a migrated node, pods come
// and go without costing an observation each.
func (w *Watcher) Wake() {
	if w.State().Phase == Migrated {
		if seen := w.o.inCluster(w.o.Cluster()); seen.Plugin == "" && seen.Unlabelled == "" {
			return
		}
	}
	select {
	case w.wake <- struct{}{}:
	default: // An observation is already due.
	}
}

// Run observes the node until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	var reminding sync.WaitGroup
	defer reminding.Wait()
	reminding.Go(func() { w.keepReminding(ctx) })
	tick := time.NewTicker(interval)
	defer tick.Stop()
	running, late := w.readProcesses(), false
	for {
		w.mu.Lock()
		w.running = running
		w.update(ctx, late)
		w.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-tick.C:
			running, late = w.readProcesses(), true
		}
	}
}

// readProcesses is called without w.mu, as NVML may hang.
func (w *Watcher) readProcesses() Holders {
	if w.o.Proc == nil {
		return nil
	}
	return podsOf(w.o.Proc, w.o.Processes())
}

// Refresh makes sure that [Watcher.State] covers every device plugin and every pod that the
// kubelet has accepted so far. If there is nothing new, it only reads one small file.
func (w *Watcher) Refresh(ctx context.Context) {
	select {
	case <-w.known:
	case <-time.After(interval):
	case <-ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if data, err := readCheckpoint(w.o.DevicePluginsDir); err != nil || !w.announced || !bytes.Equal(data, w.checkpoint) {
		w.update(context.WithoutCancel(ctx), true)
	}
}

// update takes one step. The phase Unknown usually ends within milliseconds, so it is announced only if
// it is late: otherwise every new node would publish its devices twice. The caller holds w.mu.
func (w *Watcher) update(ctx context.Context, late bool) {
	before := w.State()
	seen := w.observe(ctx)
	if ctx.Err() != nil {
		return
	}
	now := Step(before, seen, time.Now())
	w.reminders.note(seen, time.Now())
	w.state.Store(&now)
	if now.Phase != Unknown && !now.equal(w.saved) {
		if err := w.save(now); err != nil {
			klog.FromContext(ctx).Error(err, "The state of the fence could not be saved; this is tried again", "file", w.o.File)
		}
	}
	switch {
	case !w.announced && (now.Phase != Unknown || late):
		w.announced = true
		close(w.known)
		w.o.Changed(before, now)
	case w.announced && !now.equal(before):
		w.o.Changed(before, now)
	}
}

// fileVersion is the format version of the saved state.
const fileVersion = stored.First

func (w *Watcher) save(s State) error {
	data, err := json.MarshalIndent(struct {
		stored.Header
		State
	}{stored.Header{Version: fileVersion}, s}, "", "  ")
	if err == nil {
		err = atomicfile.Write(w.o.File, append(data, '\n'), 0o600)
	}
	if err == nil {
		w.saved = s
	}
	return err
}
