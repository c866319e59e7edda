package singleton

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/record"
)

// Blind is true while a leader does not know the state of the cluster.
type Blind struct{ atomic.Bool }

// Check is the readiness check. A replica that stands by passes it, or an update would wait for ever.
func (b *Blind) Check(*http.Request) error {
	if b.Load() {
		return errors.New("the cluster has not been read yet, or cannot be watched")
	}
	return nil
}

// NewRecorder records Events until ctx ends. The manager's recorder of events.k8s.io would merge
// Events that differ only in their message.
func NewRecorder(ctx context.Context, sink record.EventSink, component string) record.EventRecorder {
	broadcaster := record.NewBroadcaster(record.WithContext(ctx))
	broadcaster.StartRecordingToSink(sink)
	return broadcaster.NewRecorder(runtime.NewScheme(), corev1.EventSource{Component: component})
}
