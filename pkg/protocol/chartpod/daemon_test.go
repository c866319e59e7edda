package chartpod

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestOneRestartIsNoCrashLoop(t *testing.T) {
	now := time.Unix(1e9, 0)
	ranFor := func(length time.Duration) corev1.ContainerState {
		return corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{StartedAt: metav1.NewTime(now.Add(-length)), FinishedAt: metav1.NewTime(now)}}
	}
	runsFor := func(length time.Duration) corev1.ContainerState {
		return corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.NewTime(now.Add(-length))}}
	}
	waits := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}
	notStarted := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{StartedAt: metav1.Unix(0, 0), FinishedAt: metav1.NewTime(now)}}

	for name, test := range map[string]struct {
		restarts   int32
		state, was corev1.ContainerState
		want       bool
	}{
		"it has exited for a new NVIDIA driver": {0, ranFor(time.Minute), corev1.ContainerState{}, false},
		"it waits for its first restart":        {0, waits, ranFor(time.Minute), false},
		"after the first reboot":                {1, runsFor(time.Second), ranFor(time.Minute), false},
		"after the tenth weekly reboot":         {10, runsFor(time.Second), ranFor(168 * time.Hour), false},
		"it has just exited again":              {1, ranFor(time.Second), ranFor(168 * time.Hour), true},
		"it waits for its second restart":       {1, waits, ranFor(time.Second), true},
		"it is up between crashes":              {2, runsFor(time.Second), ranFor(time.Second), true},
		"a probe keeps ending it":               {2, runsFor(time.Second), ranFor(11 * time.Minute), true},
		"it cannot be started":                  {3, waits, notStarted, true},
		"it has recovered":                      {5, runsFor(2 * time.Minute), ranFor(time.Second), false},
	} {
		status := corev1.ContainerStatus{RestartCount: test.restarts, State: test.state, LastTerminationState: test.was, Ready: test.state.Running != nil}
		pod := &corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{status}}}
		if got := Crashing(pod, now); got != test.want {
			t.Errorf("%s: crashing is %t", name, got)
		}
	}
}
