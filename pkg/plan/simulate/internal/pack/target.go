package pack

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// Target is a node that exists or a node claim, with what the plan has put there.
type Target struct {
	// NodeInfo has only a name, an index, a load and what DaemonSets hold for a node claim.
	snapshot.NodeInfo
	Host *topology.Host
	pods []placedPod
	// position is its place in its index. left and signature are kept with best fit.
	position  int
	left      slack
	signature signature

	// Options are what a node claim may still become, preferred first. The preferred option must not
	// cost more than budget.
	Options []*newnodes.Option
	budget  float64
	charges []newnodes.QuotaCharge
	// pinned says that all options are in the same topology domains.
	pinned bool
	// labelsOf is the option whose labels its host has, once it is pinned.
	labelsOf *newnodes.Option
	// selectors are what pods and their devices ask of its labels.
	selectors []*corev1.NodeSelector
}

// placedPod is a pod on a target.
type placedPod struct {
	pod *PendingPod
	// claims are those that got their devices with it.
	claims []types.NamespacedName
	// unlike names the options on which kube-scheduler would choose other devices.
	unlike []string
}

// Alternative is the allocator's name for what a target is, or will be by preference.
func (t *Target) Alternative() string {
	switch {
	case t.Node == nil:
		return t.Options[0].Name
	case t.Starting != nil:
		return t.Starting[0].Name
	}
	return ""
}
