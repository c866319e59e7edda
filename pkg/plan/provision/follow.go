package provision

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/plan/allocator/gate"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// progress is how far a reserved NodeClaim had got when it was last seen.
type progress struct {
	claim  *karpenterv1.NodeClaim
	failed bool
	// turn is the pod that is to be bound next, and since is when its turn began.
	turn  types.UID
	since time.Time
}

// Follow takes each reserved NodeClaim a step further. From the cluster it needs only those
// NodeClaims, the pending pods, and the NodeClaims' nodes with their slices and pods.
func (p *Provisioner) Follow(c *Cluster) []Step {
	pending := c.pending()
	steps := p.noteLosses(c, pending)
	for _, claim := range c.NodeClaims {
		if !isReserved(claim) || claim.DeletionTimestamp != nil {
			continue
		}
		known, pods := p.reserved[claim.Name], podsOf(claim, pending)
		if claim.Is(karpenterv1.Launched) && !known.claim.Is(karpenterv1.Launched) {
			steps = append(steps, Step{Event: Event{NodeLaunched, fmt.Sprintf("NodeClaim %s is launched: %s", claim.Name, offeringOf(claim)), aboutPods(pods...)}})
		}
		known.claim = claim
		if node := c.nodeOf(claim); node != nil && claim.Is(karpenterv1.Initialized) {
			steps = append(steps, p.admit(c, known, node, pending)...)
		} else {
			steps = append(steps, p.await(c, known, node, pods)...)
		}
	}
	return steps
}

// noteLosses finds reserved NodeClaims that somebody else deleted, which is how Karpenter says that
// the cloud has no capacity.
func (p *Provisioner) noteLosses(c *Cluster, pending map[types.UID]*corev1.Pod) (steps []Step) {
	there := map[string]*karpenterv1.NodeClaim{}
	for _, claim := range c.NodeClaims {
		if isReserved(claim) {
			if there[claim.Name] = claim; p.reserved[claim.Name] == nil {
				p.reserved[claim.Name] = &progress{claim: claim}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.reserved)) {
		known, claim := p.reserved[name], there[name]
		if pods := podsOf(known.claim, pending); !known.failed && len(pods) > 0 && (claim == nil || claim.DeletionTimestamp != nil) {
			steps = append(steps, Step{Event: p.fail(c.Now, known, pods, LaunchFailed, "was deleted, as Karpenter does when there is no capacity")})
		}
		if claim == nil {
			delete(p.reserved, name)
		}
	}
	return steps
}

// fail leaves out what a NodeClaim asked for, so that its pods get the next best.
func (p *Provisioner) fail(now time.Time, known *progress, pods []*corev1.Pod, reason Reason, what string) Event {
	known.failed, p.batch.again = true, true
	offering := offeringOf(known.claim)
	b := backoff{}.longer(now)
	if reason == NodeNotReady {
		b = p.leftOut[offering].longer(now)
	}
	for _, key := range offeringsOf(known.claim) {
		p.leftOut[key] = b
	}
	return Event{reason, fmt.Sprintf("NodeClaim %s (%s) %s; that offering is left out for %s", known.claim.Name, offering, what, b.length), aboutPods(pods...)}
}

// notUsed leaves out the pods and not the offering, or one tenant could deny the offering to all others.
func (p *Provisioner) notUsed(now time.Time, known *progress, pods []*corev1.Pod) Event {
	known.failed = true
	b := p.unbound[pods[0].UID].longer(now)
	for _, pod := range pods {
		p.unbound[pod.UID] = b
	}
	return Event{NodeNotUsed, fmt.Sprintf("NodeClaim %s (%s) got none of its pods, which get no other NodeClaim for %s: compare its instance type with what kube-scheduler says",
		known.claim.Name, offeringOf(known.claim), b.length), aboutPods(pods...)}
}

// await waits for a node with all its devices, but not forever.
func (p *Provisioner) await(c *Cluster, known *progress, node *corev1.Node, pods []*corev1.Pod) []Step {
	claim, age := known.claim, c.Now.Sub(known.claim.CreationTimestamp.Time)
	giveUp := func(reason Reason, what string) []Step {
		return []Step{{Delete: claim, Event: p.fail(c.Now, known, pods, reason, what)}}
	}
	if !claim.Is(karpenterv1.Launched) {
		// Providers have reasons of their own besides LaunchFailed.
		if l := meta.FindStatusCondition(claim.Status.Conditions, karpenterv1.Launched); l != nil && l.Reason != "AwaitingReconciliation" {
			return giveUp(LaunchFailed, "was not launched: "+l.Reason+": "+l.Message)
		}
		if age > launchTime {
			return giveUp(LaunchFailed, "was not launched within "+launchTime.String())
		}
		return nil
	}
	lacks := "no node has registered"
	if node != nil && claim.Is(karpenterv1.Registered) {
		published, waiting := gate.Ready(node, p.typeOf(claim).Templates, c.Slices, nil)
		if published && hasTaint(node, simulate.SlicesPendingTaint) {
			known.since = c.Now
			return []Step{{Untaint: node, Taint: simulate.SlicesPendingTaint}}
		}
		if lacks = "Karpenter has not initialized its node"; !published {
			lacks = waiting[0].String()
		}
	}
	// The second condition gives Karpenter time to act after the provisioner itself was down.
	if age > simulate.StartupTime && c.Now.Sub(known.since) > bindTime {
		return giveUp(NodeNotReady, fmt.Sprintf("is not ready after %s: %s", simulate.StartupTime, lacks))
	}
	return nil
}

// admit lets pods onto their node in the plan's order, on which their devices depend.
func (p *Provisioner) admit(c *Cluster, known *progress, node *corev1.Node, pending map[types.UID]*corev1.Pod) (steps []Step) {
	claim, pods := known.claim, podsOf(known.claim, pending)
	release := Step{Release: claim, Bound: c.podsOn(node), Event: Event{NodeReleased, "Node " + node.Name + " is open to all pods", aboutKarpenter("NodeClaim", claim.Name, claim.UID)}}
	if hasTaint(node, ReservedTaint) {
		release.Untaint, release.Taint = node, ReservedTaint
	}
	if len(pods) == 0 {
		// This node's spare room would draw pods away from the nodes made for them at the same time.
		if c.Now.Sub(known.since) < bindTime && slices.ContainsFunc(c.NodeClaims, func(other *karpenterv1.NodeClaim) bool {
			return isReserved(other) && other.CreationTimestamp.Sub(claim.CreationTimestamp.Time).Abs() < batchMost && len(podsOf(other, pending)) > 0
		}) {
			return nil
		}
		return []Step{release}
	}
	if known.turn != pods[0].UID {
		known.turn, known.since = pods[0].UID, c.Now
	}
	// The pods of a gang are bound only when all their nodes are there.
	othersStart := slices.ContainsFunc(c.NodeClaims, func(other *karpenterv1.NodeClaim) bool {
		initialized := meta.FindStatusCondition(other.Status.Conditions, karpenterv1.Initialized)
		return isReserved(other) && (!other.Is(karpenterv1.Initialized) || c.Now.Sub(initialized.LastTransitionTime.Time) < bindTime)
	})
	// Volumes and devices may take minutes to be bound.
	binding := slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return pod.Status.NominatedNodeName == node.Name })
	switch waited := c.Now.Sub(known.since); {
	case waited < turnTime:
		pods = pods[:1]
	case waited < bindTime || (othersStart || binding) && waited < simulate.StartupTime:
	case release.Bound > 0:
		return []Step{release}
	default:
		return []Step{{Delete: claim, Event: p.notUsed(c.Now, known, pods)}}
	}
	for _, pod := range pods {
		if more := tolerating(pod, claim.Spec.Taints); more != nil {
			steps = append(steps, Step{Tolerate: more})
		}
	}
	return steps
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

// paused says whether an offering is left out after a failure.
func (p *Provisioner) paused(now time.Time, key offeringKey) bool {
	return now.Before(p.leftOut[key].until)
}
