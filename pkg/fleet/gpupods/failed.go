package gpupods

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// FailedStarts folds the pods with claims that have failed because the container runtime refused them.
// Such a pod is never stuck: it frees its GPU at once, and the next pod fails there too.
type FailedStarts map[workload]*FailedStart

// workload is a controller, or a pod without one, on a node.
type workload struct{ Node, Namespace, kind, name string }

// FailedStart is what the pods of one workload have in common.
type FailedStart struct {
	workload
	count int
	// The remaining fields are those of the latest pod. Quote can contain a user's command, and is not escaped.
	at    time.Time
	pod   string
	Quote string
}

// Add takes a failed pod, and counts it if it was refused in the last hour. It has lost its claims, so
// nothing shows whose devices it had.
func (f FailedStarts) Add(pod *corev1.Pod, now time.Time) {
	refusal := podstatus.RefusalOf(pod)
	at := latest(falseSince(pod, corev1.ContainersReady), lastEnd(pod))
	if !ownership.HasClaims(pod) || refusal == nil || refusal.IsWrongCommand() || now.Sub(at) > time.Hour {
		return
	}

	controller := cmp.Or(metav1.GetControllerOfNoCopy(pod), &metav1.OwnerReference{Kind: "Pod", Name: pod.Name})
	key := workload{pod.Spec.NodeName, pod.Namespace, controller.Kind, controller.Name}
	start := cmp.Or(f[key], &FailedStart{workload: key})
	start.count++
	if at.After(start.at) {
		start.at = at
		start.pod = pod.Name
		start.Quote = refusal.Sentence()
	}
	f[key] = start
}

func lastEnd(pod *corev1.Pod) (last time.Time) {
	for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if end := status.State.Terminated; end != nil {
			last = latest(last, end.FinishedAt.Time)
		}
	}
	return last
}

// InTurns has the latest failures first, but lets namespaces take turns.
func (f FailedStarts) InTurns() []*FailedStart {
	all := slices.SortedFunc(maps.Values(f), func(a, b *FailedStart) int {
		return cmp.Or(b.at.Compare(a.at), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.pod, b.pod))
	})
	return takeTurns(all, func(start *FailedStart) string { return start.Namespace })
}

// Summary is a sentence without its full stop, which Quote follows. It is not escaped.
func (s *FailedStart) Summary() string {
	at := s.at.UTC().Format(time.RFC3339)
	if s.count == 1 {
		return fmt.Sprintf("Pod %s/%s failed at its start, at %s%s", s.Namespace, s.pod, at, eitherCause)
	}
	return fmt.Sprintf("%d pods of %.63s %s/%.253s failed at their start in the last hour, the latest (%s) at %s%s", s.count, s.kind, s.Namespace, s.name, s.pod, at, eitherCause)
}
