package provision

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator/gate"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/util/podstatus"
)

const (
	// launchTime is how long a NodeClaim may go without being launched, as in Karpenter.
	launchTime = 5 * time.Minute
	// retryTime is how long Karpenter may retry after an error that is not known to pass or to last.
	retryTime = time.Minute
	// watchTime is how long a process watches a NodeClaim before it believes that its time is up.
	watchTime = time.Minute
	// turnTime is how long a pod has its node to itself, and bindTime how long all of them have.
	turnTime = 20 * time.Second
	bindTime = 2 * time.Minute
)

// Reasons of the condition Launched, from pkg/errors of Karpenter's provider for AWS and pkg/consts of
// that for Azure. Karpenter retries after all of them.
var (
	// passingReasons say nothing about the offering.
	passingReasons = []string{"RequestLimitExceeded", "InternalError", "LaunchTemplateNotFound", "NodeClassReadinessUnknown"}
	// lastingReasons will be the same at the next try.
	lastingReasons = []string{
		"SpotQuotaExceeded", "VCPULimitExceeded", "InsufficientFreeAddressesInSubnet", "SpotSLRCreationFailed", "Unauthorized", "InvalidAMIID",
		"AccountPendingVerification", "SubscriptionQuotaReached", "SKUNotAvailable", "AllocationFailure", "ZonalAllocationFailure",
		"OverconstrainedAllocationFailure", "OverconstrainedZonalAllocationFailure",
	}
)

// Follow takes each reserved NodeClaim a step further. From the cluster it needs only those
// NodeClaims, their nodes with their slices and pods, the pending pods, and [Provisioner.Awaited].
func (p *Provisioner) Follow(c *Cluster) []Step {
	at := lookAt(c)
	steps := p.observe(at)
	for _, claim := range c.NodeClaims {
		if !isReserved(claim) || claim.DeletionTimestamp != nil {
			continue
		}
		l, node := p.reserved[claim.Name], c.nodeOf(claim)
		switch {
		case l.ending != nil && !l.Used:
			steps = append(steps, l.ending...)
		case !claim.Is(karpenterv1.Launched):
			steps = append(steps, p.awaitLaunch(at, l)...)
		case node == nil || !claim.Is(karpenterv1.Initialized):
			steps = append(steps, p.awaitNode(at, l, node)...)
		default:
			steps = append(steps, p.admit(at, l, node)...)
		}
	}
	return steps
}

// giveUp deletes the launch's NodeClaim.
func (l *launch) giveUp(why Event) []Step {
	l.ending = []Step{{Delete: l.claim, Event: why}}
	return l.ending
}

func (l *launch) overdue(now time.Time, limit time.Duration) bool {
	return now.Sub(l.Since) > limit && now.Sub(l.watched) >= watchTime
}

// awaitLaunch waits for a machine. A NodeClaim without one holds up all of Karpenter's own work.
func (p *Provisioner) awaitLaunch(at look, l *launch) []Step {
	what := "was not launched within " + launchTime.String()
	if why := meta.FindStatusCondition(l.claim.Status.Conditions, karpenterv1.Launched); why != nil && why.Reason != "AwaitingReconciliation" {
		what = "was not launched: " + why.Reason + ": " + why.Message
		if l.refused.IsZero() {
			l.refused = at.Now
		}
		if slices.Contains(lastingReasons, why.Reason) || !slices.Contains(passingReasons, why.Reason) && at.Now.Sub(l.refused) >= retryTime {
			return l.giveUp(p.unavailable(at, l, what))
		}
	}
	if l.overdue(at.Now, launchTime) {
		return l.giveUp(p.notLaunched(at, l, what))
	}
	return nil
}

// awaitNode waits for a node with all its devices, but not forever.
func (p *Provisioner) awaitNode(at look, l *launch, node *corev1.Node) []Step {
	lacks := "no node has registered"
	if node != nil && l.claim.Is(karpenterv1.Registered) {
		lacks = p.lacks(at, l.claim, node)
		if lacks == "" && hasTaint(node, simulate.SlicesPendingTaint) {
			l.progressed = at.Now
			return []Step{open(node, l.claim)}
		}
		if lacks == "" {
			lacks = "Karpenter has not initialized its node"
			if why := meta.FindStatusCondition(l.claim.Status.Conditions, karpenterv1.Initialized); why != nil && why.Message != "" {
				lacks += ": " + why.Message
			}
		}
	}
	// The second condition gives Karpenter time to act after the provisioner itself was down.
	if l.overdue(at.Now, simulate.StartupTime) && at.Now.Sub(l.progressed) > bindTime {
		return l.giveUp(p.notReady(at, l, fmt.Sprintf("is not ready after %s: %s", simulate.StartupTime, lacks)))
	}
	return nil
}

// lacks says why a node does not offer all devices of its instance type; it is empty if it does.
func (p *Provisioner) lacks(at look, claim *karpenterv1.NodeClaim, node *corev1.Node) string {
	templates := p.typeOf(claim).Templates
	if published, waiting := gate.Ready(node, templates, at.Slices, nil); !published {
		return waiting[0].String()
	}
	var usable []*resourceapi.ResourceSlice
	var taints []string
	for _, slice := range cordon.Lifted(at.Slices) {
		// An IMEX daemon that is not ready takes no GPU away.
		if slice.Spec.NodeName != nil && *slice.Spec.NodeName == node.Name && slice.Spec.Driver != computedomain.Driver {
			slice = new(*slice)
			slice.Spec.Devices = slices.DeleteFunc(slices.Clone(slice.Spec.Devices), func(d resourceapi.Device) bool {
				i := slices.IndexFunc(d.Taints, deviceset.Blocks)
				if i >= 0 {
					taints = append(taints, strings.TrimSuffix(d.Taints[i].Key+"="+d.Taints[i].Value, "="))
				}
				return i >= 0
			})
		}
		usable = append(usable, slice)
	}
	if enough, _ := gate.Ready(node, templates, usable, nil); enough {
		return ""
	}
	slices.Sort(taints)
	lacks := "its GPUs have the taint " + strings.Join(slices.Compact(taints), " and ")
	if strings.Contains(lacks, "device-plugin") {
		lacks += ", so a device plugin runs there: turn it off in the image or keep it off these nodes"
	}
	return lacks
}

// open lifts a node's startup taint, and in the same write gives the reservation its NodeClaim's name.
// Karpenter copies taints to a node only until it is registered.
func open(node *corev1.Node, claim *karpenterv1.NodeClaim) Step {
	node.Spec.Taints = reservedFor(claim, node.Spec.Taints)
	return Step{Untaint: node, Taint: simulate.SlicesPendingTaint}
}

// reservedFor returns taints in which the reservation has a NodeClaim's name.
func reservedFor(claim *karpenterv1.NodeClaim, taints []corev1.Taint) []corev1.Taint {
	taints = slices.Clone(taints)
	for i := range taints {
		if taints[i].Key == ReservedTaint {
			taints[i].Value = claim.Name
		}
	}
	return taints
}

// admit lets pods onto their node in the plan's order, on which their devices depend.
func (p *Provisioner) admit(at look, l *launch, node *corev1.Node) (steps []Step) {
	claim, pods := l.claim, podsOf(l.claim, at.pending)
	if len(pods) == 0 || l.Failed {
		// This node's spare room would draw pods away from the nodes made for them at the same time.
		if !l.Failed && at.Now.Sub(l.progressed) < bindTime && slices.ContainsFunc(at.NodeClaims, func(other *karpenterv1.NodeClaim) bool {
			return isReserved(other) && other.CreationTimestamp.Sub(claim.CreationTimestamp.Time).Abs() < batchMost && len(podsOf(other, at.pending)) > 0
		}) {
			return nil
		}
		return p.finish(at, l, node)
	}
	if !slices.Equal(node.Spec.Taints, reservedFor(claim, node.Spec.Taints)) {
		return []Step{open(node, claim)} // Somebody else has lifted the startup taint.
	}
	if l.turn != pods[0].UID {
		l.turn, l.progressed = pods[0].UID, at.Now
	}
	// Volumes and devices may take minutes to be bound.
	binding := slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return pod.Status.NominatedNodeName == node.Name })
	switch waited := at.Now.Sub(l.progressed); {
	case waited < turnTime:
		pods = pods[:1]
	case waited < bindTime || (binding || p.othersStart(at.Now, l)) && waited < simulate.StartupTime:
	default:
		return p.finish(at, l, node)
	}
	for _, pod := range pods {
		if more := tolerating(pod, reservedFor(claim, claim.Spec.Taints)); more != nil && p.mayTolerate(pod) {
			steps = append(steps, Step{Tolerate: more})
		}
	}
	return steps
}

// othersStart says whether a node is still coming for a namespace of the launch. The pods of a gang
// are bound only when all their nodes are there.
func (p *Provisioner) othersStart(now time.Time, l *launch) bool {
	for _, other := range p.reserved {
		if !other.Failed && (!other.Ready || now.Sub(other.initialized) < bindTime) && slices.ContainsFunc(other.Pods, func(id identity) bool {
			return slices.ContainsFunc(l.Pods, func(own identity) bool { return own.Namespace == id.Namespace })
		}) {
			return true
		}
	}
	return false
}

// finish ends the launch of a node that is ready. Only the plan's pods make it a success: others may
// have ended, or tolerate everything and be on every node.
func (p *Provisioner) finish(at look, l *launch, node *corev1.Node) []Step {
	release := Step{Release: l.claim, Event: Event{NodeReleased, "Node " + node.Name + " is open to all pods", aboutKarpenter("NodeClaim", l.Name, l.claim.UID)}}
	if hasTaint(node, ReservedTaint) {
		release.Untaint, release.Taint = node, ReservedTaint
	}
	taken := false
	for _, pod := range at.Pods {
		switch {
		case pod.Spec.NodeName != node.Name:
		case l.awaits(pod):
			l.Used = true
			release.Bound++
		case usesDevices(pod):
			taken = true
		}
	}
	if l.Failed {
		return []Step{release}
	}
	waiting := slices.ContainsFunc(l.Pods, func(id identity) bool { return at.pending[id.Pod] != nil })
	switch {
	case l.Used:
		// A machine that serves a workload is not in vain for the rest of it.
		l.Pods = slices.DeleteFunc(l.Pods, func(id identity) bool {
			return at.pending[id.Pod] == nil || slices.ContainsFunc(l.served, func(s identity) bool { return s.sameOwner(id) && s.sameShape(id) })
		})
		if len(l.Pods) > 0 {
			return []Step{{Event: p.notUsed(at, l, refusedNode, "got only some of its pods: compare its instance type with the pods' FailedScheduling Events")}, release}
		}
	case waiting && taken:
		return []Step{{Event: p.notUsed(at, l, missedNode, "got none of its pods, because another pod with a claim tolerated the node's taints and was scheduled there")}, release}
	case waiting:
		if lacks := p.lacks(at, l.claim, node); lacks != "" {
			return l.giveUp(p.notReady(at, l, "is no longer ready: "+lacks))
		}
		return l.giveUp(p.notUsed(at, l, refusedNode, "got none of its pods: compare its instance type with the pods' FailedScheduling Events"))
	case len(l.Pods) > 0:
		// One pod that is deleted while it waits is no news.
		if pause := p.blame(at, l, missedNode); pause != "" {
			return []Step{{Event: l.event(at, NodeNotUsed, "got none of its pods, as they were deleted first"+pause)}, release}
		}
	}
	return []Step{release}
}

// usesDevices says whether a pod is a reason to keep a node with GPUs.
func usesDevices(pod *corev1.Pod) bool {
	return !podstatus.Ended(pod) && !simulate.EndsWithNode(pod) && (len(pod.Spec.ResourceClaims) > 0 || pod.Status.ExtendedResourceClaimStatus != nil)
}

func hasTaint(node *corev1.Node, key string) bool {
	return slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.Key == key })
}

// tolerating returns a copy of a pod that tolerates the provisioner's own taints among those given,
// nil if the pod already does.
func tolerating(pod *corev1.Pod, taints []corev1.Taint) *corev1.Pod {
	more := *pod
	for _, t := range taints {
		if (t.Key == ReservedTaint || t.Key == DRAOnlyTaint) && !corehelpers.TolerationsTolerateTaint(klog.Logger{}, more.Spec.Tolerations, &t, false) {
			more.Spec.Tolerations = append(slices.Clip(more.Spec.Tolerations), corev1.Toleration{Key: t.Key, Operator: corev1.TolerationOpEqual, Value: t.Value, Effect: t.Effect})
		}
	}
	if len(more.Spec.Tolerations) == len(pod.Spec.Tolerations) {
		return nil
	}
	return &more
}

func uids(pods []*corev1.Pod) string {
	var all []string
	for _, pod := range pods {
		all = append(all, string(pod.UID))
	}
	return strings.Join(all, ",")
}
