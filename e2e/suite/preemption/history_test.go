package preemption

import (
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/e2e/workload"
)

// life is a pod as it was last seen, and when each thing was first seen of it; zero if it was not.
type life struct {
	pod                                             *corev1.Pod
	unschedulable, bound, running, deleted, stopped time.Time
}

// history is what a watch has seen of the pods of a namespace, in the order of their creation.
type history struct {
	mutex sync.Mutex
	lives []life
}

func (h *history) OnAdd(object any, _ bool) { h.record(object) }
func (h *history) OnUpdate(_, object any)   { h.record(object) }
func (h *history) OnDelete(object any)      { h.record(object) }

func (h *history) record(object any) {
	pod, ok := object.(*corev1.Pod)
	if !ok {
		return
	}
	h.mutex.Lock()
	defer h.mutex.Unlock()
	i := slices.IndexFunc(h.lives, func(l life) bool { return l.pod.UID == pod.UID })
	if i < 0 {
		i, h.lives = len(h.lives), append(h.lives, life{})
	}
	l, now := &h.lives[i], time.Now()
	l.pod = pod
	for at, seen := range map[*time.Time]bool{
		&l.unschedulable: workload.FitsNowhere(pod), &l.bound: pod.Spec.NodeName != "", &l.running: workload.Runs(pod),
		&l.deleted: pod.DeletionTimestamp != nil,
		&l.stopped: pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed,
	} {
		if seen && at.IsZero() {
			*at = now
		}
	}
}

func (h *history) all() []life {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	return slices.Clone(h.lives)
}

// of returns an app's first pod, or for generation 1 its first replacement. It is empty if there is none.
func (h *history) of(name string, generation int) life {
	lives := slices.DeleteFunc(h.all(), func(l life) bool { return l.pod.Labels[appLabel] != name })
	if generation >= len(lives) {
		return life{}
	}
	return lives[generation]
}

// deleted has the app of each pod that was evicted or deleted, sorted.
func (h *history) deleted() []string {
	var names []string
	for _, l := range h.all() {
		if !l.deleted.IsZero() {
			names = append(names, l.pod.Labels[appLabel])
		}
	}
	slices.Sort(names)
	return names
}
