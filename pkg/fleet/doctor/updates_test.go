package doctor

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// It showed two Ready nodes, and no word of the halt.
func TestAHaltedUpdateIsReported(t *testing.T) {
	pod := func(node, revision string, created int64, restarts int32) corev1.Pod {
		return corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{
				Name: revision, CreationTimestamp: metav1.Unix(created, 0), Labels: map[string]string{"controller-revision-hash": revision},
				OwnerReferences: []metav1.OwnerReference{{Kind: "DaemonSet", Controller: new(true)}},
			},
			Spec:   corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Name: "plugin"}}},
			Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{RestartCount: restarts}}},
		}
	}
	for name, test := range map[string]struct {
		pods []corev1.Pod
		want bool
	}{
		"before the takeover":     {[]corev1.Pod{pod("a", "old", 1, 0), pod("a", "new", 2, 3)}, true},
		"after the takeover":      {[]corev1.Pod{pod("b", "old", 1, 0), pod("a", "new", 2, 3)}, true},
		"an update that goes on":  {[]corev1.Pod{pod("b", "old", 1, 0), pod("a", "new", 2, 0)}, false},
		"the old plugin crashes":  {[]corev1.Pod{pod("a", "old", 1, 3), pod("b", "new", 2, 0)}, false},
		"a crash outside updates": {[]corev1.Pod{pod("b", "old", 1, 0), pod("a", "old", 2, 3)}, false},
	} {
		w := Warnings{}
		if got := w.AddHaltedUpdates(test.pods, time.Now()); got != test.want || strings.HasPrefix(strings.Join(w["a"], ""), "UpdateHalted") != test.want {
			t.Errorf("%s: halted: %t, with %q", name, got, w)
		}
	}
}
