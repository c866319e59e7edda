package preflight

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/protocol/reservation"
)

// gatePreemption lets kube-scheduler 1.38 preempt for some claims (KEP-5690).
const gatePreemption = "DRAPreemption"

// urgentPods are those whose priority would get them a GPU from the device plugin, but not from DRA.
func (c *cluster) urgentPods() []string {
	pods := slices.DeleteFunc(c.podsOfDRA(), func(pod *corev1.Pod) bool { return !c.ofKubeScheduler(pod) })
	if len(pods) == 0 {
		return nil
	}
	priority := func(pod *corev1.Pod) int32 { return ptr.Deref(pod.Spec.Priority, 0) }
	lowest := priority(slices.MinFunc(pods, func(a, b *corev1.Pod) int { return cmp.Compare(priority(a), priority(b)) }))
	return refs("Pod", pods, func(pod *corev1.Pod) bool {
		return priority(pod) > lowest && ptr.Deref(pod.Spec.PreemptionPolicy, corev1.PreemptLowerPriority) != corev1.PreemptNever
	})
}

// canPreempt reports whether the values may turn preemption on. The descheduler and cluster-autoscaler
// each need a setting for its taint first.
func (c *cluster) canPreempt() bool {
	return len(c.Deschedulers) == 0 && !c.hasAutoscaler() && c.Unread[AutoscalerStatus] == ""
}

func (c *cluster) preemption() []Finding {
	if slices.ContainsFunc(c.Pods, c.preempts) {
		return nil
	}
	urgent := c.urgentPods()
	if !c.installed && c.canPreempt() {
		return found(Note, urgent, "These pods have a higher priority than other pods with GPUs. The suggested values turn on Apportion's preemption, so that they still get a GPU on a full cluster (docs/guides/making-room.md).", "")
	}

	scheduler := "kube-scheduler does not preempt pods to free a GPU that DRA manages"
	if c.Gates[gatePreemption] {
		scheduler = "Even with the feature gate " + gatePreemption + ", kube-scheduler preempts no pod for nvidia.com/gpu, and frees no GPU that can be shared"
	}
	return found(Warning, urgent,
		"These pods have a higher priority than other pods with GPUs. "+scheduler+", so on a full cluster these pods would stay Pending.",
		"Set the chart value preemption.enabled=true, at first with preemption.dryRun=true (docs/guides/making-room.md). For jobs of Kueue, let Kueue preempt by quota.")
}

// preempts is true for the pod of an operator that evicts pods for others. Any user can set the label
// in a namespace of their own.
func (c *cluster) preempts(pod corev1.Pod) bool {
	return pod.Namespace == c.options.Namespace && pod.Labels[reservation.OperatorLabel] == reservation.Evicts
}

// podsOfDRA are the pods that get their GPUs from this driver, or will after a migration. A claim is
// taken to be for a GPU unless its pod is on a node that offers none.
func (c *cluster) podsOfDRA() []*corev1.Pod {
	pods := c.affectedPods()
	for i := range c.Pods {
		pod := &c.Pods[i]
		served := len(c.offers[pod.Spec.NodeName]) > 0
		if len(pod.Spec.ResourceClaims) > 0 && (served || c.installed && pod.Spec.NodeName == "") || served && pod.Status.ExtendedResourceClaimStatus != nil {
			pods = append(pods, pod)
		}
	}
	return pods
}
