package kube

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/fake"
)

// Behind a load balancer that closes each connection, client-go's Watch gives up after ten seconds, and
// returns an empty watch without an error.
func TestAnEmptyWatchIsNotLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pods := NewSet(SetOptions[*corev1.Pod]{
			Client: fake.NewClientset(),
			List:   func(context.Context, metav1.ListOptions) (runtime.Object, error) { return &corev1.PodList{}, nil },
			Watch: func(context.Context, metav1.ListOptions) (watch.Interface, error) {
				time.Sleep(10 * time.Second)
				return watch.NewEmptyWatch(), nil
			},
			Prune: func(pod *corev1.Pod) *corev1.Pod { return pod },
		})
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()

		pods.Run(ctx, func() {
			if _, state := pods.Get(); state.Live {
				t.Error("the watch counts as live")
			}
		})
	})
}
