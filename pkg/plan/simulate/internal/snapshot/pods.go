package snapshot

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/version"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"apportion.dev/apportion/pkg/plan/nodefeatures"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
	"apportion.dev/apportion/pkg/protocol/allowclaims"
	"apportion.dev/apportion/pkg/protocol/drivername"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/protocol/kubescheduler"
	"apportion.dev/apportion/pkg/util/natural"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// Sorted returns a sorted copy, in which equal items keep their order.
func Sorted[T any](all []T, compare func(a, b T) int) []T {
	return slices.SortedStableFunc(slices.Values(all), compare)
}

// PodInfo is a pod with everything that its placement depends on.
type PodInfo struct {
	Pod  *corev1.Pod
	Name types.NamespacedName
	Load noderesources.Load
	// Extended are the resources that a class serves, in order; ExtendedClaim requests all of them.
	Extended      []corev1.ResourceName
	ExtendedClaim *resourceapi.ResourceClaim
	// Claims are the pod's own.
	Claims []*resourceapi.ResourceClaim
	// Selectors are the pod's own, which affinity also has; ofVolumes come from its volumes.
	Selectors, ofVolumes []*corev1.NodeSelector
	Topology             *topology.Pod
	Affinity             nodeaffinity.RequiredNodeAffinity
	// features are those that its node must declare.
	features []string
	// Problem says why the pod cannot go anywhere, empty if it may.
	Problem string
	Class   *Class
}

// Pending says whether a pod waits for a node.
func Pending(pod *corev1.Pod) bool {
	return pod.Spec.NodeName == "" && pod.DeletionTimestamp == nil && !podstatus.Ended(pod)
}

// pendingPods are the pods to be placed, in order.
func pendingPods(in *model.Input) []*corev1.Pod {
	var pods []*corev1.Pod
	for _, pod := range in.Pods {
		if Pending(pod) {
			pods = append(pods, pod)
		}
	}
	return Sorted(pods, ComparePods)
}

// ComparePods orders by priority, highest first, then by age, oldest first, and then by namespace
// and name, comparing numbers in names by value.
func ComparePods(a, b *corev1.Pod) int {
	return cmp.Or(
		cmp.Compare(corehelpers.PodPriority(b), corehelpers.PodPriority(a)),
		cmp.Compare(created(a), created(b)),
		cmp.Compare(a.Namespace, b.Namespace), natural.Compare(a.Name, b.Name), cmp.Compare(a.UID, b.UID),
	)
}

// created puts pods from files, which are yet to be created, after the pods of a cluster.
func created(pod *corev1.Pod) int64 {
	if pod.CreationTimestamp.IsZero() {
		return math.MaxInt64
	}
	return pod.CreationTimestamp.Unix()
}

// NewPod reads a pod, and finds its class.
func (s *Snapshot) NewPod(pod *corev1.Pod) *PodInfo {
	state := s.ReadPod(pod)
	state.Class = s.ClassOf(state)
	return state
}

// ReadPod fills in everything except the pod's class. It makes the claims that controllers would.
func (s *Snapshot) ReadPod(pod *corev1.Pod) *PodInfo {
	if problem := s.beyondLimits(pod); problem != "" {
		return &PodInfo{Pod: pod, Name: podclaims.NameOf(pod), Load: noderesources.LoadOf(pod, nil), Problem: problem}
	}
	volumes := s.Volumes.Of(pod)
	p := &PodInfo{
		Pod: pod, Name: podclaims.NameOf(pod), Load: noderesources.LoadOf(pod, volumes.Attachments), Problem: volumes.Problem,
		Selectors: append(SelectorsOf(pod), volumes.Selectors...), ofVolumes: volumes.Selectors, Affinity: nodeaffinity.GetRequiredNodeAffinity(pod),
	}
	if p.Extended = podclaims.Served(p.Load.Requests, s.Claims.Extended); len(p.Extended) > 0 {
		p.ExtendedClaim = s.Claims.ExtendedClaim(pod, p.Extended)
	}
	// kube-scheduler has that filter by default since 1.36. No version stands for a later one.
	if needed := nodefeatures.Of(pod); needed != nil {
		if v, err := version.ParseGeneric(s.Input.KubernetesVersion); err != nil || v.Minor() >= 36 {
			p.features = needed
		}
	}
	var gates []string
	for _, gate := range pod.Spec.SchedulingGates {
		gates = append(gates, gate.Name)
	}
	if len(gates) > 0 {
		p.Problem = "it waits for its scheduling gates " + strings.Join(gates, ", ")
	} else if problem := s.unservedShare(p); problem != "" {
		p.Problem = problem
	} else if err := p.keepValidTerms(); err != nil {
		p.Problem = fmt.Sprintf("its node selector or affinity is not valid: %v: correct it", err)
	} else if p.Topology, err = s.parseTopology(pod); err != nil {
		p.Problem = fmt.Sprintf("%v: correct it", err)
	} else if p.Claims, err = s.Claims.Of(pod); err != nil {
		p.Problem = err.Error()
	}
	for _, claim := range p.Claims {
		if problem := oversizedClaim(claim); problem != "" {
			p.Problem, p.Claims = problem, nil
			break
		}
	}
	p.Problem = Brief(cmp.Or(p.Problem, s.refusedClaims(p), s.overMemory[p.Name]))
	return p
}

// refusedClaims is empty unless the pod needs claims that its namespace may not use.
func (s *Snapshot) refusedClaims(p *PodInfo) string {
	if !s.claimRule.Restricts(p.Name.Namespace) {
		return ""
	}

	// A count needs no claim on a node whose device plugin offers it.
	claims := p.Claims
	offersCount := func(n *NodeInfo) bool {
		return slices.ContainsFunc(p.Extended, func(name corev1.ResourceName) bool { return !new(n.Node.Status.Allocatable[name]).IsZero() })
	}
	if p.ExtendedClaim != nil && !slices.ContainsFunc(s.Nodes, offersCount) {
		claims = append(slices.Clone(claims), p.ExtendedClaim)
	}

	if !s.claimRule.Refuses(p.Pod, claims) {
		return ""
	}
	return allowclaims.Refusal(p.Name.Namespace)
}

// unservedShare explains a request for part of a GPU that is no claim. It is empty if the pod has
// none, or if a DeviceClass or a node's device plugin may serve it.
func (s *Snapshot) unservedShare(p *PodInfo) string {
	const ourLine = "ask for a share with the limit " + string(gpurequest.ShareMemory)
	if key := kubescheduler.KAIFraction(p.Pod); key != "" && len(p.Pod.Spec.ResourceClaims) == 0 {
		problem := "it asks for part of a GPU with KAI Scheduler's annotation " + key + ", which a DRA driver does not read"
		if drivername.OnlyNVIDIA(s.Input.Classes) {
			return problem
		}
		return problem + ": " + ourLine
	}

	known := []corev1.ResourceName{gpurequest.ShareMemory, gpurequest.PartitionMemory, "nvidia.com/gpumem", "nvidia.com/gpumem-percentage", "nvidia.com/gpucores"}
	// Nobody asks for a million devices, so such an amount is meant as memory.
	likelyMistakes := slices.DeleteFunc(slices.Sorted(maps.Keys(p.Load.Requests)), func(name corev1.ResourceName) bool {
		return name != "nvidia.com/gpu-memory" && (!strings.HasPrefix(string(name), "nvidia.com/") || new(p.Load.Requests[name]).CmpInt64(1e6) < 0)
	})
	for _, name := range slices.Concat(known, likelyMistakes) {
		offers := func(t *NodeInfo) bool { return !new(t.Node.Status.Allocatable[name]).IsZero() }
		switch amount := p.Load.Requests[name]; {
		case amount.IsZero() || slices.Contains(p.Extended, name) || slices.ContainsFunc(s.Nodes, offers):
		case drivername.OnlyNVIDIA(s.Input.Classes):
			return fmt.Sprintf("nothing offers the resource %s", name)
		case name == gpurequest.ShareMemory || name == gpurequest.PartitionMemory:
			return fmt.Sprintf("its request for %s %s", name, gpurequest.NeverTranslated)
		case !slices.Contains(known, name):
			return fmt.Sprintf("nothing offers the resource %s: %s", name, ourLine)
		default:
			return fmt.Sprintf("it asks for part of a GPU with HAMi's resource %s: set the chart value requests.hami (for files, --translate hami) and create the pod again, or %s", name, ourLine)
		}
	}
	return ""
}

// SelectorsOf are what a pod asks of the labels of its node.
func SelectorsOf(pod *corev1.Pod) []*corev1.NodeSelector {
	var selectors []*corev1.NodeSelector
	if len(pod.Spec.NodeSelector) > 0 {
		var term corev1.NodeSelectorTerm
		for _, key := range slices.Sorted(maps.Keys(pod.Spec.NodeSelector)) {
			term.MatchExpressions = append(term.MatchExpressions, corev1.NodeSelectorRequirement{
				Key: key, Operator: corev1.NodeSelectorOpIn, Values: []string{pod.Spec.NodeSelector[key]},
			})
		}
		selectors = append(selectors, &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term}})
	}
	if affinity := pod.Spec.Affinity; affinity != nil && affinity.NodeAffinity != nil {
		if required := affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution; required != nil {
			selectors = append(selectors, required)
		}
	}
	return selectors
}

// keepValidTerms leaves out terms that cannot be parsed, which match no node. The API server
// accepts some, such as Gt with a word. It returns an error if a selector has no valid term.
func (p *PodInfo) keepValidTerms() error {
	for i, selector := range p.Selectors {
		_, invalid := nodeaffinity.NewNodeSelector(selector)
		if invalid == nil {
			continue
		}
		valid := &corev1.NodeSelector{}
		for _, term := range selector.NodeSelectorTerms {
			if _, err := nodeaffinity.NewNodeSelector(&corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term}}); err == nil {
				valid.NodeSelectorTerms = append(valid.NodeSelectorTerms, term)
			}
		}
		if len(valid.NodeSelectorTerms) == 0 {
			return invalid
		}
		p.Selectors[i] = valid
	}
	return nil
}

// ClaimsOn returns the pod's claims on a node with these allocatable resources. Extended resources
// that a device plugin offers there need no claim; they stay in requests, which says what the pod
// takes from the node.
func (p *PodInfo) ClaimsOn(allocatable corev1.ResourceList, index *podclaims.Index) (claims []*resourceapi.ResourceClaim, requests corev1.ResourceList) {
	requests = p.Load.Requests
	if len(p.Extended) == 0 {
		return p.Claims, requests
	}
	var byClass []corev1.ResourceName
	requests = requests.DeepCopy()
	for _, name := range p.Extended {
		if offered := allocatable[name]; offered.IsZero() {
			byClass = append(byClass, name)
			delete(requests, name)
		}
	}
	claims = slices.Clone(p.Claims)
	switch {
	case len(byClass) == len(p.Extended):
		claims = append(claims, p.ExtendedClaim)
	case len(byClass) > 0:
		claim := p.ExtendedClaim.DeepCopy()
		claim.Spec.Devices.Requests = index.RequestsFor(p.Pod, byClass)
		claims = append(claims, claim)
	}
	return claims, requests
}

// NewUser says whether placing a pod adds to the pods for which a claim is reserved.
func NewUser(pod *corev1.Pod, claim *resourceapi.ResourceClaim) bool {
	return !slices.ContainsFunc(claim.Status.ReservedFor, func(user resourceapi.ResourceClaimConsumerReference) bool { return user.UID == pod.UID })
}

// NodeNamesIn returns the values of the selectors' matchFields.
func NodeNamesIn(selectors []*corev1.NodeSelector) (names []string) {
	for _, selector := range selectors {
		for _, term := range selector.NodeSelectorTerms {
			for _, field := range term.MatchFields {
				names = append(names, field.Values...)
			}
		}
	}
	return names
}

func RequirementsOf(selectors []*corev1.NodeSelector) []corev1.NodeSelectorRequirement {
	var all []corev1.NodeSelectorRequirement
	for _, selector := range selectors {
		if selector == nil {
			continue
		}
		for _, term := range selector.NodeSelectorTerms {
			all = append(all, term.MatchExpressions...)
		}
	}
	return all
}

// EachRequirement visits what pending pods and devices ask of the labels of nodes.
func (s *Snapshot) EachRequirement(visit func(corev1.NodeSelectorRequirement)) {
	each := func(selectors ...*corev1.NodeSelector) {
		for _, r := range RequirementsOf(selectors) {
			visit(r)
		}
	}
	for _, pod := range s.Pending {
		each(pod.Selectors...)
		for _, claim := range pod.Claims {
			if claim.Status.Allocation != nil {
				each(claim.Status.Allocation.NodeSelector)
			}
		}
	}
	for _, slice := range s.Input.Slices {
		each(slice.Spec.NodeSelector)
		for i := range slice.Spec.Devices {
			each(slice.Spec.Devices[i].NodeSelector)
		}
	}
}
