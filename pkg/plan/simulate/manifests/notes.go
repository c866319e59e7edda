package manifests

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/util/display"
)

// maxNotes is how many warnings about the files' text are shown.
const maxNotes = 10

// note records that something in the files does not count.
func (o *Objects) note(warning string) {
	switch {
	case slices.Contains(o.notes, warning):
	case len(o.notes) < maxNotes:
		o.notes = append(o.notes, warning)
	default:
		o.moreNotes++
	}
}

func (o *Objects) readingWarnings() []string {
	warnings := slices.Clone(o.notes)
	if o.moreNotes > 0 {
		warnings = append(warnings, fmt.Sprintf("%d more warnings about the files are not shown", o.moreNotes))
	}
	return warnings
}

// checkNodeNames reports the pods of the files whose node is not among the nodes. No plan has them. One
// that was never created is not planned; one from a dump runs on a node that the dump lacks.
func (o *Objects) checkNodeNames(nodes []*corev1.Node) {
	exists := map[string]bool{"": true}
	for _, node := range nodes {
		exists[node.Name] = true
	}
	var running []string
	for _, pod := range o.Pods {
		switch phase := pod.Status.Phase; {
		case exists[pod.Spec.NodeName], phase == corev1.PodSucceeded, phase == corev1.PodFailed, pod.DeletionTimestamp != nil:
		case phase == corev1.PodRunning || len(pod.Status.Conditions) > 0:
			running = append(running, pod.Namespace+"/"+pod.Name)
		default:
			o.Unplanned = append(o.Unplanned, Unplanned{
				Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name,
				Reason: fmt.Sprintf("its nodeName is %.253s, and there is no such node: remove nodeName, or add the Node", pod.Spec.NodeName),
			})
		}
	}
	if len(running) > 0 {
		o.note("Not counted, as there are no Node objects for their nodes: pods " + display.Some(running, 3))
	}
}
