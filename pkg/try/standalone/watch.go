package standalone

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

// watcher takes the events about some objects of a resource.
type watcher struct {
	chosen selector
	events chan []byte
}

// watch sends events until the client or the server ends, or the time that the client asked
// for is over. At first it sends the objects that are newer than what the client has seen.
func (a *API) watch(w http.ResponseWriter, r *http.Request, resource string, chosen selector) {
	ctx := r.Context()
	if seconds, err := strconv.Atoi(r.URL.Query().Get("timeoutSeconds")); err == nil {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, time.Duration(seconds)*time.Second)
		defer stop()
	}
	initial := r.URL.Query().Get("sendInitialEvents") == "true"
	seen, _ := strconv.Atoi(r.URL.Query().Get("resourceVersion")) // 0 for none
	own := &watcher{chosen, make(chan []byte, 1000)}
	var first []byte
	a.mu.Lock()
	for _, o := range a.inOrder(resource, chosen) {
		if version, _ := strconv.Atoi(o.GetResourceVersion()); initial || version > seen {
			first = append(first, event(watch.Added, o)...)
		}
	}
	if initial {
		first = append(first, a.bookmark(resource)...)
	}
	a.watchers[resource] = append(a.watchers[resource], own)
	a.tell()
	a.mu.Unlock()
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.watchers[resource] = slices.DeleteFunc(a.watchers[resource], func(other *watcher) bool { return other == own })
	}()
	w.Header().Set("Content-Type", mediaType(kinds[resource])+";stream=watch")
	_, _ = w.Write(first)
	for flush := http.NewResponseController(w).Flush; flush() == nil; {
		select {
		case event := <-own.events:
			_, _ = w.Write(event)
		case <-a.ended:
			return
		case <-ctx.Done():
			return
		}
	}
}

// bookmark ends the objects that a watch begins with. The caller holds the lock.
func (a *API) bookmark(resource string) []byte {
	mark, err := scheme.New(kinds[resource])
	if err != nil {
		slog.Error("The stand-in API server cannot end the first events of a watch", "resource", resource, "error", err)
		return nil
	}
	mark.GetObjectKind().SetGroupVersionKind(kinds[resource])
	mark.(object).SetResourceVersion(strconv.Itoa(a.version))
	mark.(object).SetAnnotations(map[string]string{metav1.InitialEventsAnnotationKey: "true"})
	return event(watch.Bookmark, mark)
}

// event is one frame of a watch: in protobuf its length and then the event, in JSON only that.
func event(kind watch.EventType, o runtime.Object) []byte {
	data, err := encode(o)
	frame := &metav1.WatchEvent{Type: string(kind), Object: runtime.RawExtension{Raw: data}}
	switch {
	case err != nil:
	case mediaType(o.GetObjectKind().GroupVersionKind()) == runtime.ContentTypeJSON:
		data, err = json.Marshal(frame)
	default:
		data, err = frame.Marshal()
		data = append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...)
	}
	if err != nil {
		slog.Error("The stand-in API server cannot encode an event", "error", err)
		return nil
	}
	return data
}

// say sends an event to those who watch the resource. The caller holds the lock.
func (a *API) say(resource string, kind watch.EventType, o object) {
	if len(a.watchers[resource]) == 0 {
		return
	}
	data := event(kind, o)
	for _, w := range a.watchers[resource] {
		if !w.chosen(o) {
			continue
		}
		select {
		case w.events <- data:
		default: // Nobody reads any more.
		}
	}
}

// slices lists the slices of a node in the order of publishing. The caller holds the lock.
func (a *API) slices(node string) (published []*resourceapi.ResourceSlice) {
	for _, o := range a.inOrder(slicesResource, func(o object) bool { return fieldsOf(o)[nodeField] == node }) {
		published = append(published, o.(*resourceapi.ResourceSlice))
	}
	return published
}

// synced returns a channel that is closed when the plugin of a node watches its slices and its
// pool is complete.
func (a *API) synced(node string) <-chan struct{} {
	done := make(chan struct{})
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting[node] = append(a.waiting[node], done)
	return done
}

// tell closes the channels of those who wait for a pool that is complete. The caller holds the lock.
func (a *API) tell() {
	for node, waiting := range a.waiting {
		published := a.slices(node)
		if len(published) == 0 || int(published[0].Spec.Pool.ResourceSliceCount) != len(published) ||
			!slices.ContainsFunc(a.watchers[slicesResource], func(w *watcher) bool { return w.chosen(published[0]) }) {
			continue
		}
		for _, done := range waiting {
			close(done)
		}
		delete(a.waiting, node)
	}
}
