package provision

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// launchRecord is what is stored of a launch, so that its end is judged also if nobody saw it.
type launchRecord struct {
	Name string `json:"name"`
	// Since is when it was first seen, by the provisioner's clock, which may not be the API server's.
	Since time.Time `json:"since"`
	// Offering is what is paused if its machine never gets ready.
	Offering storedOffering `json:"offering"`
	// Launched says that it has cost a machine, Ready that this was initialized, and Used that a pod
	// of the plan was bound to it.
	Launched bool `json:"launched,omitempty"`
	Ready    bool `json:"ready,omitempty"`
	Used     bool `json:"used,omitempty"`
	// Failed says that its failure has been counted.
	Failed bool `json:"failed,omitempty"`
	// Pods are those planned for it that have not been seen bound. Some may be gone.
	Pods []identity `json:"pods,omitempty"`
}

// launch is how far a reserved NodeClaim had got when it was last seen.
type launch struct {
	launchRecord
	// claim is nil if only an earlier process saw it.
	claim *karpenterv1.NodeClaim
	// names are those of the Pods that this process has seen.
	names map[types.UID]types.NamespacedName
	// served are the pods that were bound to its node.
	served []identity
	// ending deletes it after its failure, and is repeated until it is done.
	ending []Step
	// turn is the pod that is to be bound next.
	turn types.UID
	// These are when this process first saw it, its launch fail, it be initialized, and the last
	// taint or turn change.
	watched, refused, initialized, progressed time.Time
}

// see notes the state of the launch's NodeClaim.
func (l *launch) see(now time.Time, claim *karpenterv1.NodeClaim) {
	if l.watched.IsZero() {
		l.watched = now
	}
	if l.initialized.IsZero() && claim.Is(karpenterv1.Initialized) {
		l.initialized = now
	}
	l.claim, l.Offering = claim, pinnedOffering(claim).stored()
	l.Launched, l.Ready = l.Launched || claim.Is(karpenterv1.Launched), l.Ready || claim.Is(karpenterv1.Initialized)
}

// pinnedOffering is what was launched, but with any zone or capacity type where Karpenter had the
// choice, as it would choose the same again.
func pinnedOffering(claim *karpenterv1.NodeClaim) offeringKey {
	key, allowed := offeringOf(claim), offeringsOf(claim)
	if slices.ContainsFunc(allowed, func(k offeringKey) bool { return k.zone != key.zone }) {
		key.zone = ""
	}
	if slices.ContainsFunc(allowed, func(k offeringKey) bool { return k.capacityType != key.capacityType }) {
		key.capacityType = ""
	}
	return key
}

// expect notes the pods that are planned for it.
func (l *launch) expect(pods []*corev1.Pod) {
	if l.names == nil {
		l.names = map[types.UID]types.NamespacedName{}
	}
	for _, pod := range pods {
		if !slices.ContainsFunc(l.Pods, func(id identity) bool { return id.Pod == pod.UID }) {
			l.Pods = append(l.Pods, identityOf(pod))
		}
		l.names[pod.UID] = types.NamespacedName{Namespace: pod.Namespace, Name: pod.Name}
	}
}

// awaits says whether a pod is or was planned for the launch.
func (l *launch) awaits(pod *corev1.Pod) bool {
	return strings.Contains(","+l.claim.Annotations[PodsAnnotation]+",", ","+string(pod.UID)+",") ||
		slices.ContainsFunc(pod.Spec.Tolerations, func(t corev1.Toleration) bool { return t.Key == ReservedTaint && t.Value == l.Name })
}

// Awaited returns the pods that NodeClaims wait for. Follow needs them also if they are on other nodes.
func (p *Provisioner) Awaited() (names []types.NamespacedName) {
	for _, l := range p.reserved {
		names = slices.AppendSeq(names, maps.Values(l.names))
	}
	return names
}

// look is one snapshot of the cluster, as the launches need it.
type look struct {
	*Cluster
	pending map[types.UID]*corev1.Pod
	// boundTo is the node of each pod that has one.
	boundTo map[types.UID]string
}

func lookAt(c *Cluster) look {
	at := look{c, c.pending(), map[types.UID]string{}}
	for _, pod := range c.Pods {
		if pod.Spec.NodeName != "" {
			at.boundTo[pod.UID] = pod.Spec.NodeName
		}
	}
	return at
}

// observe brings the launches up to date, and returns what is to be told: machines that were launched,
// and NodeClaims that somebody else deleted.
func (p *Provisioner) observe(at look) (steps []Step) {
	p.now = at.Now
	listed := map[string]*karpenterv1.NodeClaim{}
	for _, claim := range at.NodeClaims {
		if !isReserved(claim) {
			continue
		}
		listed[claim.Name] = claim
		if p.reserved[claim.Name] == nil {
			p.reserved[claim.Name] = &launch{Name: claim.Name, Since: at.Now, Launched: claim.Is(karpenterv1.Launched)}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.reserved)) {
		l, claim := p.reserved[name], listed[name]
		if claim != nil {
			pods := podsOf(claim, at.pending)
			if claim.Is(karpenterv1.Launched) && !l.Launched {
				steps = append(steps, Step{Event: Event{NodeLaunched, fmt.Sprintf("NodeClaim %s is launched: %s", name, offeringOf(claim)), aboutPods(pods...)}})
			}
			if l.claim == nil && claim.DeletionTimestamp == nil {
				l.Failed = false // An earlier process stopped before it could end the launch.
			}
			l.see(at.Now, claim)
			l.expect(pods)
		}
		p.noteBindings(at, l)
		if !l.Failed && (claim == nil || claim.DeletionTimestamp != nil) {
			steps = append(steps, p.lost(at, l)...)
		}
		if claim == nil {
			delete(p.reserved, name)
		}
	}
	return steps
}

// noteBindings takes the pods that are bound off a launch's list.
func (p *Provisioner) noteBindings(at look, l *launch) {
	node := ""
	if l.claim != nil {
		if n := at.nodeOf(l.claim); n != nil {
			node = n.Name
		}
	}
	l.Pods = slices.DeleteFunc(l.Pods, func(id identity) bool {
		to, bound := at.boundTo[id.Pod]
		if bound && to == node {
			l.Used, l.served = true, append(l.served, id)
			p.pauses.succeeded(id, at.pending)
		}
		if bound {
			delete(l.names, id.Pod)
		}
		return bound
	})
	// Of a chain of pods that replaced each other, the last is enough.
	for i := len(l.Pods) - 2; i >= 0; i-- {
		if id := l.Pods[i]; at.pending[id.Pod] == nil && slices.ContainsFunc(l.Pods[i+1:], id.sameShape) {
			l.Pods = slices.Delete(l.Pods, i, i+1)
			delete(l.names, id.Pod)
		}
	}
}

// noCapacity matches the codes with which Azure refuses a machine, as opposed to one that it has made and
// that then fails.
var noCapacity = regexp.MustCompile(`(?i)AllocationFail|Overconstrained|SkuNotAvailable|quota`)

// Abandoned returns the reserved NodeClaims that were launched, and that somebody else has deleted before
// they had a node, by name. The next [Cluster] needs their CloudErrors. claims are those that exist.
func (p *Provisioner) Abandoned(claims []*karpenterv1.NodeClaim) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(p.reserved)) {
		l := p.reserved[name]
		lives := slices.ContainsFunc(claims, func(c *karpenterv1.NodeClaim) bool { return c.Name == name && c.DeletionTimestamp == nil })
		if !lives && !l.Failed && l.claim != nil && l.Launched && !l.claim.Is(karpenterv1.Registered) {
			names = append(names, name)
		}
	}
	return names
}

// lost judges a NodeClaim that somebody else deleted. Karpenter does so at once if the cloud has no
// capacity, after five minutes of other errors, and after 15 minutes without a node.
func (p *Provisioner) lost(at look, l *launch) []Step {
	// Nobody watched it, and it is old enough to have had a machine.
	unseen := l.claim == nil && at.Now.Sub(l.Since) >= simulate.StartupTime
	switch {
	case len(l.Pods) == 0 && (l.claim == nil || l.Ready || !l.Launched):
		l.Failed = true
		return nil
	case l.Ready:
		return []Step{{Event: p.notUsed(at, l, missedNode, "was deleted before its pods were bound")}}
	case l.claim != nil && noCapacity.MatchString(at.CloudErrors[l.Name]):
		return []Step{{Event: p.unavailable(at, l, "got no machine: "+at.CloudErrors[l.Name])}}
	case at.CloudErrors[l.Name] != "":
		return []Step{{Event: p.notReady(at, l, "got no node: "+at.CloudErrors[l.Name])}}
	case l.Launched || unseen:
		return []Step{{Event: p.notReady(at, l, "was deleted before its node was ready, as Karpenter does with a machine that has not registered in 15 minutes")}}
	case l.claim == nil:
		l.Failed, p.batch.again = true, true
		return nil
	}
	if why := meta.FindStatusCondition(l.claim.Status.Conditions, karpenterv1.Launched); why != nil && slices.Contains(passingReasons, why.Reason) {
		return []Step{{Event: p.notLaunched(at, l, "was deleted after "+why.Reason+": "+why.Message)}}
	}
	return []Step{{Lost: l.claim, Event: p.unavailable(at, l, "was deleted, as Karpenter does when there is no capacity or the NodeClass is not ready")}}
}

// notLaunched ends a launch that cost nothing, and says nothing about its offering.
func (p *Provisioner) notLaunched(at look, l *launch, what string) Event {
	l.Failed, p.batch.again = true, true
	return l.event(at, LaunchFailed, what)
}

// unavailable ends a launch that the cloud could not serve, so that its pods get the next best.
func (p *Provisioner) unavailable(at look, l *launch, what string) Event {
	p.refusals.add(at.Now, l.Name, triedOf(l.claim, what), l.Pods)
	return p.notLaunched(at, l, fmt.Sprintf("%s; that offering is not tried again for %s", what, shortestPause))
}

// notReady ends a launch whose machine did not become a usable node. That pauses its pods too, or they
// would try one offering after the other with the same bad image.
func (p *Provisioner) notReady(at look, l *launch, what string) Event {
	end := p.pauses.notReady(at.Now, l)
	what = fmt.Sprintf("%s; that offering is not tried again for %s", what, end.Sub(at.Now).Round(time.Second))
	return l.event(at, NodeNotReady, what+p.blame(at, l, neverReady))
}

// notUsed ends a launch whose node was ready. It pauses the pods and not the offering, or one tenant
// could deny the offering to all others.
func (p *Provisioner) notUsed(at look, l *launch, how failure, what string) Event {
	return l.event(at, NodeNotUsed, what+p.blame(at, l, how))
}

// blame counts a failure for the launch's pods, and returns a clause about their pause if they have one.
func (p *Provisioner) blame(at look, l *launch, how failure) string {
	l.Failed, p.batch.again = true, true
	var end time.Time
	counted := map[*suspect]bool{}
	for _, id := range l.Pods {
		if counted[p.pauses.suspectOf(id, at.pending)] {
			continue
		}
		s := p.pauses.failed(at.Now, l, id, how, at.pending)
		counted[s] = true
		if p.pauses.until(s).After(end) {
			end = p.pauses.until(s)
		}
	}
	if !end.After(at.Now) {
		return ""
	}
	return fmt.Sprintf("; its pods and those that replace them get no other node for %s", end.Sub(at.Now).Round(time.Second))
}

// event is about the launch's pods, or about its NodeClaim if they are gone.
func (l *launch) event(at look, reason Reason, what string) Event {
	var about []corev1.ObjectReference
	for _, id := range l.Pods {
		if pod := at.pending[id.Pod]; pod != nil {
			about = append(about, aboutPods(pod)...)
		}
	}
	offering := l.Offering.key()
	if l.claim != nil {
		offering = offeringOf(l.claim)
		if about == nil {
			about = aboutKarpenter("NodeClaim", l.Name, l.claim.UID)
		}
	}
	return Event{reason, fmt.Sprintf("NodeClaim %s (%s) %s", l.Name, offering, what), about}
}
