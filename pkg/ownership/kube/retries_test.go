package kube

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

// A thousand nodes lose the API server at the same moment, and get status 500.
func TestRetriesSpreadOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failure := apierrors.NewInternalError(errors.New("etcdserver: request timed out"))
		var mu sync.Mutex
		var perSecond [121]int
		began := time.Now()
		ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
		defer stop()

		var nodes sync.WaitGroup
		for range 1000 {
			set := NewSet(SetOptions[*corev1.Pod]{
				List: func(context.Context, metav1.ListOptions) (runtime.Object, error) { return nil, failure },
				Watch: func(context.Context, metav1.ListOptions) (watch.Interface, error) {
					mu.Lock()
					defer mu.Unlock()
					perSecond[min(int(time.Since(began).Seconds()), 120)]++
					return nil, failure
				},
			})
			nodes.Go(func() { set.Run(ctx, func() {}) })
		}
		nodes.Wait()

		if peak := slices.Max(perSecond[20:120]); peak > 200 {
			t.Errorf("after 20 seconds, %d of 1000 nodes still ask in the same second, want 200 at most", peak)
		}
	})
}
