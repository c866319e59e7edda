package why

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// waitsForDevices says whether the search has shown that a pod in the way has GPUs that would do.
func (a *Answer) waitsForDevices() bool {
	return a.Room != nil && slices.ContainsFunc([]*room.Reason{a.Room.NoMove, a.Room.NoEvict}, func(r *room.Reason) bool {
		return r != nil && r.Pod != nil && slices.ContainsFunc(a.Nodes.Groups, func(g Group) bool {
			return g.Cause == diagnosis.InUse && g.Devices.Type == diagnosis.GPU && slices.Contains(g.Names, r.Node)
		})
	})
}

// waitAdvice gives both answers where it matters whether a workload's pods need each other, which no field says.
func (a *Answer) waitAdvice() Sentence {
	const owners = "`apportion owners` shows who holds the GPUs."
	if !a.holdersWait {
		return Sentence{Kind: HelpWait, Text: "Wait until other pods end: " + owners}
	}
	return Sentence{Kind: HelpChange, Text: "Only workloads that have pending pods themselves hold the GPUs. If their pods run independently, wait. " +
		"If they must all run together, none will end: suspend or shrink a workload. " + owners}
}

// holdersWait reports whether every pod with devices, on the nodes whose devices are in use, has a pending sibling.
func holdersWait(in *simulate.Input, groups []Group) bool {
	inUse := slices.DeleteFunc(slices.Clone(groups), func(g Group) bool { return g.Cause != diagnosis.InUse })
	nodes := sets.New(namesOf(inUse)...)
	wantsDevices := in.WantsDevices()

	holders := sets.New[string]()
	waiting := sets.New[string]()
	for _, pod := range in.Pods {
		if simulate.Pending(pod) {
			waiting.Insert(controllerOf(pod))
		} else if nodes.Has(pod.Spec.NodeName) && !podstatus.Ended(pod) && wantsDevices(pod) {
			holders.Insert(controllerOf(pod))
		}
	}
	return len(holders) > 0 && !holders.Has("") && waiting.IsSuperset(holders)
}

// controllerOf names the controller whose other pods a pod may need. It is empty for a pod that works alone.
func controllerOf(pod *corev1.Pod) string {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil || owner.Kind == "ReplicaSet" {
		return ""
	}
	return pod.Namespace + "/" + owner.Kind + "/" + owner.Name
}
