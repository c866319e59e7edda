// Package provision decides which of Karpenter's NodeClaims pending pods need, and sees each through
// to the moment when its pods are bound. It takes objects and the time, and returns what to write;
// it does no I/O.
//
// A plan holds only if kube-scheduler follows it, but kube-scheduler would put a small pod on whichever
// node comes first, and leave no room for the large one. So each new node has a taint of its own. Its
// pods get the toleration one after the other, and the taint is removed when the last is bound.
//
// A machine that never gets ready, or that its pods do not use, was launched in vain. Then its workload
// becomes a suspect, which gets one machine at a time after ever longer pauses.
//
// State that must survive a restart is kept on the NodeClaims, each of which names its pods, and in
// one record of the pauses, which the caller stores.
//
// A NodeClaim's name is a hash of its pods and its offering, so the same node is not created twice,
// even after a crash. Pauses are measured by the provisioner's own clock, and a wasted launch
// counts even if Karpenter deletes the machine while the provisioner is down.
//
// After a failed launch, the provisioner excludes only the offerings that the cloud tried. Spot
// offerings are excluded before on-demand offerings. If the NodeClaim allowed several instance
// types, those named in the cloud's error are excluded. On Azure, Karpenter can report an
// allocation or quota error after the NodeClaim is marked as launched. The provisioner treats that
// error as a lack of capacity.
//
// For consolidation, nodes are compared by their listed prices, or else by their estimated costs.
// An on-demand node always counts as more expensive than a spot or reserved one. If a cost is
// unknown, the destination counts as more expensive, unless both nodes have the same instance type
// and capacity type.
//
// A node that Karpenter launched is marked as initialized only if Karpenter waits for nothing but
// resources that a DeviceClass provides.
package provision

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// What administrators write on NodePools.
const (
	// PoolLabel is "true" on the NodePools that the provisioner uses.
	PoolLabel = "apportion.dev/provision"
	// LimitsAnnotation takes the place of spec.limits: "gpus=64,nodes=10".
	LimitsAnnotation = "apportion.dev/limits"
	// DRAOnlyTaint keeps pods without claims out of a pool. Pods with claims get a toleration.
	DRAOnlyTaint = "apportion.dev/dra-only"
)

// What the provisioner writes on NodeClaims.
const (
	// OwnLabel is "true" on all of them, and ReservedLabel until their pods are bound.
	OwnLabel      = "apportion.dev/nodeclaim"
	ReservedLabel = "apportion.dev/reserved"
	// ReservedTaint has the NodeClaim's name as its value on a node that is ready.
	ReservedTaint = "apportion.dev/reserved"
	// PodsAnnotation has the UIDs of its pods in the plan's order, separated by commas.
	PodsAnnotation = "apportion.dev/pods"
	// KeepAnnotation says that do-not-disrupt is from the NodePool, and stays after the release.
	KeepAnnotation = "apportion.dev/keep-do-not-disrupt"
)

const (
	// launching is the value of ReservedTaint until then. Providers make a launch template for each
	// set of taints, and launch NodeClaims with the same one in one call.
	launching = "launching"
	// devicePluginLabel is "false" on new nodes, or the GPU Operator's device plugin would take their GPUs.
	devicePluginLabel = "nvidia.com/gpu.deploy.device-plugin"
	// What a terminating pod holds counts as free within soonTime of the end of its grace period.
	soonTime = 2 * time.Minute
)

// Cluster is a snapshot of the cluster. The provisioner may change its objects.
type Cluster struct {
	Now time.Time
	simulate.Input
	// NodeClaims must be read from the API server, not from a cache that may lack the last one made.
	NodeClaims []*karpenterv1.NodeClaim
	// NodePools are all of them, Karpenter's own too.
	NodePools []*karpenterv1.NodePool
	// EC2NodeClasses tell the zones of pools on AWS; they may be missing.
	EC2NodeClasses []*karpenterv1.EC2NodeClass
	// CloudErrors has, for those of [Provisioner.Abandoned] that have one, the message of the provider's
	// Event. Azure's provider calls a NodeClaim launched before it knows whether it gets a machine.
	CloudErrors map[string]string
}

// Step is a set of writes that belong together: at most one write, or Untaint and then Release.
type Step struct {
	Create *karpenterv1.NodeClaim
	// Nominate is a NodeClaim with a new PodsAnnotation.
	Nominate *karpenterv1.NodeClaim
	// Tolerate is a pod with more tolerations.
	Tolerate *corev1.Pod
	// Untaint is a node with the taints that it is to have, but for the key Taint.
	Untaint *corev1.Node
	Taint   string
	// Release removes the reservation marks from a NodeClaim and its node.
	Release *karpenterv1.NodeClaim
	// Bound is how many of its pods the node has by then.
	Bound  int
	Delete *karpenterv1.NodeClaim
	// Event is recorded once the writes are done.
	Event Event
	// Lost is a NodeClaim that Karpenter deleted unlaunched. Its Events have the cloud's answer.
	Lost *karpenterv1.NodeClaim

	// pods are those of Create or Nominate.
	pods []*corev1.Pod
}

// Event is something that happened to a NodeClaim, or that keeps pods from getting one.
type Event struct {
	Reason  Reason
	Message string
	// About are the objects on which it is recorded; there may be none.
	About []corev1.ObjectReference
}

// Reason is the reason of a Kubernetes Event, and a label of the metrics.
type Reason string

// The reasons; docs/reference/provisioner.md explains them.
const (
	NodePlanned       Reason = "NodePlanned"
	NodeLaunched      Reason = "NodeLaunched"
	NodeReleased      Reason = "NodeReleased"
	NodeConsolidated  Reason = "NodeConsolidated"
	NodeAwaited       Reason = "NodeAwaited"
	NodeInitialized   Reason = "NodeInitialized"
	NoNodePlanned     Reason = "NoNodePlanned"
	LaunchFailed      Reason = "LaunchFailed"
	NodeNotReady      Reason = "NodeNotReady"
	NodeNotUsed       Reason = "NodeNotUsed"
	Misconfigured     Reason = "Misconfigured"
	PlanTimedOut      Reason = "PlanTimedOut"
	TolerationRefused Reason = "TolerationRefused"
)

// The reasons by the type of their Events.
var (
	NormalReasons  = []Reason{NodePlanned, NodeAwaited, NodeLaunched, NodeReleased, NodeConsolidated, NodeInitialized}
	WarningReasons = []Reason{NoNodePlanned, LaunchFailed, NodeNotReady, NodeNotUsed, Misconfigured, PlanTimedOut, TolerationRefused}
)

// Provisioner is not safe for concurrent use. What a restart must not lose is in [Provisioner.Record].
type Provisioner struct {
	options Options
	cache   *allocator.Cache
	// now is the time of the last snapshot.
	now time.Time
	// reserved are the NodeClaims that wait for their pods, by name.
	reserved map[string]*launch
	pauses   pauses
	refusals refusals
	// turns are the keys of the lists of refusals whose namespaces are yet to be planned for.
	turns []string
	// intolerant says until when pods get no toleration, as the last one was refused.
	intolerant map[types.UID]time.Time
	// slow says until when workloads, and with no more than a Namespace their neighbours, are left out
	// because planning for them took too long.
	slow map[identity]time.Time
	// told is the last complaint about each object, which is not repeated.
	told  map[types.UID]string
	batch batch
}

// New returns a Provisioner that has seen nothing yet.
func New(options Options) *Provisioner {
	return &Provisioner{
		options: options, cache: allocator.NewCache(), reserved: map[string]*launch{}, pauses: noPauses(),
		intolerant: map[types.UID]time.Time{}, slow: map[identity]time.Time{},
	}
}

// Done is called for each step whose writes succeeded.
func (p *Provisioner) Done(step Step) {
	switch {
	case step.Create != nil:
		// Karpenter may delete it before it is ever listed.
		l := &launch{Name: step.Create.Name, Since: p.now}
		l.see(p.now, step.Create)
		l.expect(step.pods)
		p.reserved[l.Name] = l
	case step.Nominate != nil && p.reserved[step.Nominate.Name] != nil:
		p.reserved[step.Nominate.Name].expect(step.pods)
	case step.Release != nil:
		delete(p.reserved, step.Release.Name)
		p.pauses.ready(pinnedOffering(step.Release))
		p.batch.again = true
	}
}

// Reserved is how many NodeClaims wait for their pods.
func (p *Provisioner) Reserved() int { return len(p.reserved) }

// Waiting returns the pods that the provisioner serves and for which their scheduler has found no
// node, or has ended in an error. Only the former get a node. Other reasons, such as Volcano's
// Schedulable, need none.
func (p *Provisioner) Waiting(in *simulate.Input) []*corev1.Pod {
	wants := in.WantsDevices()
	return slices.DeleteFunc(slices.Clone(in.Pods), func(pod *corev1.Pod) bool {
		failed := notScheduled(pod, corev1.PodReasonUnschedulable) || notScheduled(pod, corev1.PodReasonSchedulerError)
		// A pod with a nominated node is being bound, or other pods are making room for it.
		return !simulate.Pending(pod) || !failed || !p.serves(pod, wants) || pod.Status.NominatedNodeName != ""
	})
}

// serves says whether the provisioner launches nodes for a pod like this one.
func (p *Provisioner) serves(pod *corev1.Pod, wantsDevices func(*corev1.Pod) bool) bool {
	return len(pod.Spec.ResourceClaims) > 0 || (p.options.ExtendedResources && wantsDevices(pod))
}

func isReserved(claim *karpenterv1.NodeClaim) bool { return claim.Labels[ReservedLabel] == "true" }

// podsOf are the pods of a NodeClaim that are still pending, in order.
func podsOf(claim *karpenterv1.NodeClaim, pending map[types.UID]*corev1.Pod) []*corev1.Pod {
	var pods []*corev1.Pod
	for uid := range strings.SplitSeq(claim.Annotations[PodsAnnotation], ",") {
		if pod := pending[types.UID(uid)]; pod != nil {
			pods = append(pods, pod)
		}
	}
	return pods
}

func (c *Cluster) pending() map[types.UID]*corev1.Pod {
	pending := map[types.UID]*corev1.Pod{}
	for _, pod := range c.Pods {
		if simulate.Pending(pod) {
			pending[pod.UID] = pod
		}
	}
	return pending
}

// nodeOf returns nil while a NodeClaim has no node.
func (c *Cluster) nodeOf(claim *karpenterv1.NodeClaim) *corev1.Node {
	for _, node := range c.Nodes {
		if node.Spec.ProviderID != "" && node.Spec.ProviderID == claim.Status.ProviderID {
			return node
		}
	}
	return nil
}

func aboutPods(pods ...*corev1.Pod) []corev1.ObjectReference {
	var about []corev1.ObjectReference
	for _, pod := range pods {
		about = append(about, corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID})
	}
	return about
}

func aboutKarpenter(kind, name string, uid types.UID) []corev1.ObjectReference {
	return []corev1.ObjectReference{{APIVersion: karpenterv1.GroupVersion.String(), Kind: kind, Name: name, UID: uid}}
}
