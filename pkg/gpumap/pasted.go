package gpumap

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// LeadWith makes the summary about the pods of the viewer's manifests, unless those are all that it is about.
func (w *WhatIf) LeadWith(pods []*corev1.Pod) {
	// A pod that has a node runs there, unless the plan has it, as it does after a drain.
	pasted := map[PodName]*corev1.Pod{}
	for _, pod := range pods {
		if pod.DeletionTimestamp == nil && !podstatus.Ended(pod) {
			pasted[PodName{pod.Namespace, pod.Name}] = pod
		}
	}
	if len(pasted) == w.Plan.Totals.Pods && !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return pod.Spec.NodeName != "" }) {
		return
	}

	place := func(planned []simulate.Pod, where string) (count int) {
		for _, pod := range planned {
			if name := (PodName{pod.Namespace, pod.Name}); pasted[name] != nil {
				delete(pasted, name)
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
	var unplaced, running int
	for _, pod := range w.Plan.NotPlaced {
		if name := (PodName{pod.Namespace, pod.Name}); pasted[name] != nil {
			delete(pasted, name)
			unplaced++
		}
	}
	for _, pod := range pasted {
		if !simulate.Pending(pod) {
			running++
		}
	}

	w.Overall = w.Summary
	w.Summary = fmt.Sprintf("Your pods: %d on nodes that exist, %d on new nodes, %d not placed", existing, launched, unplaced)
	if rest := len(pasted) - running; rest > 0 {
		w.Summary += fmt.Sprintf(", %d for nodes without GPUs", rest)
	}
	if running > 0 {
		w.Summary += fmt.Sprintf(", %d staying on their nodes", running)
	}
	if objects := len(w.Plan.Unplanned); objects > 0 {
		w.Summary += fmt.Sprintf("; of your objects, %d cannot be planned", objects)
	}
}
