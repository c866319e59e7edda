package handover

import "sync"

// registration is whether the kubelet knows this plugin.
//
// The kubelet says so once. If the plugin is too slow to confirm that, the kubelet forgets the plugin
// again, and shows it only by ending its stream of device health (GenerateRegisterPluginFunc in
// pkg/kubelet/pluginmanager). A kubelet with the feature gate ResourceHealthStatus off opens no stream.
type registration struct {
	mu       sync.Mutex
	notified bool
	// streams counts the open streams, and streamed is true once there was one.
	streams  int
	streamed bool
}

func (r *registration) notify(registered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notified = registered
}

func (r *registration) addStreams(count int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.streams += count
	r.streamed = true
}

func (r *registration) holds() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.notified && (r.streams > 0 || !r.streamed)
}

// MarkWatched says that the kubelet follows the health of this plugin's devices, until ended is called.
func (h *Handover) MarkWatched() (ended func()) {
	h.registration.addStreams(1)
	return func() { h.registration.addStreams(-1) }
}
