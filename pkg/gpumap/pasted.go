package gpumap

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// LeadWith makes the summary about the pods of the viewer's manifests, unless those are all that it is about.
func (w *WhatIf) LeadWith(pods []*corev1.Pod) {
	pasted := map[PodName]bool{}
	for _, pod := range pods {
		if simulate.Pending(pod) {
			pasted[PodName{pod.Namespace, pod.Name}] = true
		}
	}
	running := len(pods) - len(pasted)
	if running == 0 && len(pasted) == w.Plan.Totals.Pods {
		return
	}

	place := func(planned []simulate.Pod, where string) (count int) {
		for _, pod := range planned {
			if pasted[PodName{pod.Namespace, pod.Name}] {
				count++
				w.Pasted = append(w.Pasted, fmt.Sprintf("%s/%s on %s", pod.Namespace, pod.Name, where))
			}
		}
		return count
	}
	var existing, launched int
	for _, node := range w.Plan.Nodes {
		existing += place(node.Pods, node.Name)
	}
	for _, node := range w.Plan.NodeClaims {
		launched += place(node.Pods, "a new "+node.InstanceType)
	}
	unplaced := slices.DeleteFunc(slices.Clone(w.Plan.NotPlaced), func(pod simulate.NotPlaced) bool { return !pasted[PodName{pod.Namespace, pod.Name}] })

	w.Overall = w.Summary
	w.Summary = fmt.Sprintf("Your pods: %d on nodes that exist, %d on new nodes, %d not placed", existing, launched, len(unplaced))
	if rest := len(pasted) - existing - launched - len(unplaced); rest > 0 {
		w.Summary += fmt.Sprintf(", %d for nodes without GPUs", rest)
	}
	if running > 0 {
		w.Summary += fmt.Sprintf(", %d running already", running)
	}
	if objects := len(w.Plan.Unplanned); objects > 0 {
		w.Summary += fmt.Sprintf("; of your objects, %d cannot be planned", objects)
	}
}
