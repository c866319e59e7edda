package simulate

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// target is a node that exists or a node claim, with what the plan has put there.
type target struct {
	index int
	name  string
	host  *topology.Host
	load  noderesources.Load
	pods  []placedPod
	// position is its place in its index. left and likeness are kept with best fit.
	position int
	left     slack
	likeness likeness

	// node is nil for a node claim, as are the fields that follow it.
	node *corev1.Node
	// starting has the instance type that stands in for what the node has not published.
	starting     []*allocator.InstanceType
	startingType *InstanceType
	devices      *deviceset.Set
	volumeLimits map[string]int
	// running and held are the pods and devices that it had before the plan.
	running []*topology.Pod
	held    []deviceset.Held

	// options are what a node claim may still become, preferred first. The preferred option must not
	// cost more than budget.
	options []*launchOption
	budget  float64
	charges []quotaCharge
	// pinned says that all options are in the same topology domains.
	pinned bool
	// labelsOf is the option whose labels its host has, once it is pinned.
	labelsOf *launchOption
	// selectors are what pods and their devices ask of its labels.
	selectors []*corev1.NodeSelector
}

// placedPod is a pod on a target.
type placedPod struct {
	pod *podState
	// claims are those that got their devices with it.
	claims []types.NamespacedName
	// unlike names the options on which kube-scheduler would choose other devices.
	unlike []string
}

// alternative is the allocator's name for what a target is, or will be by preference.
func (t *target) alternative() string {
	switch {
	case t.node == nil:
		return t.options[0].Name
	case t.starting != nil:
		return t.starting[0].Name
	}
	return ""
}
