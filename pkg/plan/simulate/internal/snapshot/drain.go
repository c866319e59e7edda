package snapshot

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/simulate/internal/eviction"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/util/display"
)

// Evicted returns the pod that replaces a running one.
func Evicted(pod *corev1.Pod) *corev1.Pod {
	again := *pod
	again.Spec.NodeName = ""
	return &again
}

// drain takes nodes out of the input, and makes their pods pending.
func (s *Snapshot) drain() error {
	in, names := s.Input, s.Settings.Drain
	if len(names) == 0 {
		return nil
	}
	for _, name := range names {
		if !slices.ContainsFunc(in.Nodes, func(node *corev1.Node) bool { return node.Name == name }) {
			return fmt.Errorf("there is no node %q to drain", name)
		}
	}
	in.Nodes = slices.DeleteFunc(slices.Clone(in.Nodes), func(node *corev1.Node) bool { return slices.Contains(names, node.Name) })
	in.Pods = slices.Clone(in.Pods)
	var bare []string
	drained := map[types.UID]*corev1.Pod{}
	for i, pod := range in.Pods {
		if !slices.Contains(names, pod.Spec.NodeName) {
			continue
		}
		s.departing[pod.UID] = true
		drained[pod.UID] = pod
		if !eviction.EndsWithNode(pod) {
			in.Pods[i] = Evicted(pod)
		}
		if Pending(in.Pods[i]) && metav1.GetControllerOfNoCopy(pod) == nil {
			bare = append(bare, podclaims.NameOf(pod).String())
		}
	}
	if len(bare) > 0 {
		s.Warnings = append(s.Warnings, "No controller will make these pods again after a drain: "+display.Some(bare, 3))
	}

	freed := slices.DeleteFunc(slices.Clone(in.Claims), func(claim *resourceapi.ResourceClaim) bool {
		return slices.ContainsFunc(claim.Status.ReservedFor, func(c resourceapi.ResourceClaimConsumerReference) bool { return drained[c.UID] == nil })
	})
	if reason := eviction.NewBudgets(in.DisruptionBudgets).Stall(freed, drained); reason != "" {
		s.Warnings = append(s.Warnings, "The drain may never end: "+reason)
	}
	return nil
}
