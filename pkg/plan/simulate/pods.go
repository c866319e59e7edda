package simulate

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
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"apportion.dev/apportion/internal/natural"
	"apportion.dev/apportion/internal/reservation"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

func sorted[T any](all []T, compare func(a, b T) int) []T {
	return slices.SortedStableFunc(slices.Values(all), compare)
}

// ClaimNames returns the names of a pod's claims, except those that are yet to be created.
func ClaimNames(pod *corev1.Pod) []types.NamespacedName {
	return podclaims.Names(pod)
}

// WantsDevices returns a test for pods that have claims, or request a resource that a class serves.
func (in *Input) WantsDevices() func(*corev1.Pod) bool {
	classes := podclaims.ExtendedResources(in.Classes)
	return func(pod *corev1.Pod) bool {
		return len(pod.Spec.ResourceClaims) > 0 || len(podclaims.Served(noderesources.RequestsOf(pod), classes)) > 0
	}
}

// podState is a pod with everything that its placement depends on.
type podState struct {
	pod  *corev1.Pod
	name types.NamespacedName
	load noderesources.Load
	// extended are the resources that a class serves, in order; extendedClaim requests all of them.
	extended      []corev1.ResourceName
	extendedClaim *resourceapi.ResourceClaim
	// claims are the pod's own.
	claims []*resourceapi.ResourceClaim
	// selectors are the pod's own, which affinity also has; ofVolumes come from its volumes.
	selectors, ofVolumes []*corev1.NodeSelector
	topology             *topology.Pod
	affinity             nodeaffinity.RequiredNodeAffinity
	// problem says why the pod cannot go anywhere, empty if it may.
	problem string
	class   *podClass
}

// Pending says whether a pod waits for a node.
func Pending(pod *corev1.Pod) bool {
	return pod.Spec.NodeName == "" && pod.DeletionTimestamp == nil && !finished(pod)
}

// DependsOnOtherPods says whether a pod requires topology spread, pod affinity or anti-affinity.
func DependsOnOtherPods(pod *corev1.Pod) bool {
	rules, err := topology.Parse(pod)
	return err == nil && rules.Constrained()
}

func finished(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

// pendingPods are the pods to be placed, in order.
func (in *Input) pendingPods() []*corev1.Pod {
	var pods []*corev1.Pod
	for _, pod := range in.Pods {
		if Pending(pod) {
			pods = append(pods, pod)
		}
	}
	return sorted(pods, comparePods)
}

// comparePods orders by priority, highest first, then by age, oldest first, and then by namespace
// and name, comparing numbers in names by value.
func comparePods(a, b *corev1.Pod) int {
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

func (c *cluster) newPod(pod *corev1.Pod) *podState {
	state := c.readPod(pod)
	state.class = c.classOf(state)
	return state
}

// readPod fills in everything except the pod's class. It makes the claims that controllers would.
func (c *cluster) readPod(pod *corev1.Pod) *podState {
	if problem := c.beyondLimits(pod); problem != "" {
		return &podState{pod: pod, name: podclaims.NameOf(pod), load: noderesources.LoadOf(pod, nil), problem: problem}
	}
	volumes := c.volumes.Of(pod)
	p := &podState{
		pod: pod, name: podclaims.NameOf(pod), load: noderesources.LoadOf(pod, volumes.Attachments), problem: volumes.Problem,
		selectors: append(selectorsOf(pod), volumes.Selectors...), ofVolumes: volumes.Selectors, affinity: nodeaffinity.GetRequiredNodeAffinity(pod),
	}
	if p.extended = podclaims.Served(p.load.Requests, c.claims.Extended); len(p.extended) > 0 {
		p.extendedClaim = c.claims.ExtendedClaim(pod, p.extended)
	}
	var gates []string
	for _, gate := range pod.Spec.SchedulingGates {
		gates = append(gates, gate.Name)
	}
	if len(gates) > 0 {
		p.problem = "it waits for its scheduling gates " + strings.Join(gates, ", ")
	} else if err := p.keepValidTerms(); err != nil {
		p.problem = fmt.Sprintf("its node selector or affinity is not valid: %v: correct it", err)
	} else if p.topology, err = c.parseTopology(pod); err != nil {
		p.problem = fmt.Sprintf("%v: correct it", err)
	} else if p.claims, err = c.claims.Of(pod); err != nil {
		p.problem = err.Error()
	}
	for _, claim := range p.claims {
		if problem := oversizedClaim(claim); problem != "" {
			p.problem, p.claims = problem, nil
			break
		}
	}
	p.problem = brief(p.problem)
	return p
}

func (s *podState) reachesVolumes(node *corev1.Node) bool {
	return !slices.ContainsFunc(s.ofVolumes, func(selector *corev1.NodeSelector) bool {
		matches, err := corehelpers.MatchNodeSelectorTerms(node, selector)
		return err != nil || !matches
	})
}

// selectorsOf are what a pod asks of the labels of its node.
func selectorsOf(pod *corev1.Pod) []*corev1.NodeSelector {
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
func (s *podState) keepValidTerms() error {
	for i, selector := range s.selectors {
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
		s.selectors[i] = valid
	}
	return nil
}

// claimsOn returns the pod's claims on a node with these allocatable resources. Extended resources
// that a device plugin offers there need no claim; they stay in requests, which says what the pod
// takes from the node.
func (s *podState) claimsOn(allocatable corev1.ResourceList, index *podclaims.Index) (claims []*resourceapi.ResourceClaim, requests corev1.ResourceList) {
	requests = s.load.Requests
	if len(s.extended) == 0 {
		return s.claims, requests
	}
	var byClass []corev1.ResourceName
	requests = requests.DeepCopy()
	for _, name := range s.extended {
		if offered := allocatable[name]; offered.IsZero() {
			byClass = append(byClass, name)
			delete(requests, name)
		}
	}
	claims = slices.Clone(s.claims)
	switch {
	case len(byClass) == len(s.extended):
		claims = append(claims, s.extendedClaim)
	case len(byClass) > 0:
		claim := s.extendedClaim.DeepCopy()
		claim.Spec.Devices.Requests = index.RequestsFor(s.pod, byClass)
		claims = append(claims, claim)
	}
	return claims, requests
}

// untolerated names a taint that keeps the pod off a node, empty if there is none.
func (s *podState) untolerated(taints []corev1.Taint) string {
	if taint := topology.Untolerated(s.pod, taints); taint != nil {
		shown := *taint
		if shown.Key == reservation.TaintKey {
			shown.Value = "" // It is the UID of a pod, which may be another tenant's.
		}
		return fmt.Sprintf("taint %s is not tolerated", shown.ToString())
	}
	return ""
}
