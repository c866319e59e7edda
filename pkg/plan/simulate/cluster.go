package simulate

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"apportion.dev/apportion/internal/natural"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/allocator/gate"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
)

// StartupTime is how long a new node is trusted to publish the devices of its instance type. An
// older one that lacks some has lost them, or runs no driver.
const StartupTime = 15 * time.Minute

// SlicesPendingTaint keeps pods from a new node until its devices are published.
const SlicesPendingTaint = "apportion.dev/slices-pending"

// startupTaints go away by themselves while a node starts.
var startupTaints = []string{SlicesPendingTaint, corev1.TaintNodeNotReady, "node.cloudprovider.kubernetes.io/uninitialized", "karpenter.sh/unregistered"}

// shared is what several plans of one input have in common.
type shared struct {
	in       *Input
	settings Options
	book     *claimBook
	volumes  *volumes.Index
	// nodes are in their state before any plan, by name. Each plan has copies.
	nodes []*target
	// pending are the pods to be placed, in order.
	pending []*podState
	kinds   map[string]*kind
	// slices are the slices to search, with taint rules applied; starting are the slices that
	// templates stand in for.
	slices, starting []*resourceapi.ResourceSlice
	// elsewhere are the devices that do not belong to a single node.
	elsewhere *stock
	options   []*option
	hardware  map[hardwareKey]*hardware
	// topologyKeys are the labels, other than the hostname, by which pods spread, attract or repel.
	topologyKeys []string
	// departing are the pods whose resources count as free.
	departing map[types.UID]bool
	weigher   *weigher
	// empty is a plan that stays without pods.
	empty    *planner
	warnings []string
}

func newShared(in *Input, settings Options) (_ *shared, err error) {
	if err := in.Validate(); err != nil {
		return nil, err
	}
	if settings.Policy, err = settings.policy(); err != nil {
		return nil, err
	}
	if settings.Cache == nil {
		settings.Cache = allocator.NewCache()
	}
	s := &shared{
		in: new(*in), settings: settings, volumes: volumes.NewIndex(in.VolumeClaims, in.Volumes, in.StorageClasses), warnings: in.warnings(),
		kinds: map[string]*kind{}, hardware: map[hardwareKey]*hardware{}, departing: map[types.UID]bool{},
		topologyKeys: []string{corev1.LabelTopologyZone},
	}
	for _, pod := range in.Pods {
		if pod.DeletionTimestamp != nil && !settings.KeepTerminating {
			s.departing[pod.UID] = true
		}
	}
	if err := s.drain(); err != nil {
		return nil, err
	}
	s.readNodes()
	s.freeStranded()
	s.readHeld()
	s.book = newClaimBook(s.in)
	for _, pod := range s.in.pendingPods() {
		s.pending = append(s.pending, s.newPod(pod))
	}
	s.makeOptions()
	s.weigher = newWeigher(s)
	s.empty, err = s.newPlanner(settings.Policy)
	return s, err
}

func (s *shared) readNodes() {
	published := map[string][]*resourceapi.ResourceSlice{}
	for _, slice := range WithTaintRules(s.in.Slices, s.in.TaintRules) {
		if node := slice.Spec.NodeName; node != nil {
			published[*node] = append(published[*node], slice)
		} else {
			s.slices = append(s.slices, slice)
		}
	}
	wide := slices.Clone(s.slices)
	s.elsewhere = newStock(newest(wide))
	running := map[string][]*corev1.Pod{}
	for _, pod := range s.in.Pods {
		if !finished(pod) && !s.departing[pod.UID] {
			running[pod.Spec.NodeName] = append(running[pod.Spec.NodeName], pod)
		}
	}
	limits := map[string]map[string]int{}
	for _, node := range s.in.CSINodes {
		limits[node.Name] = volumes.Limits(node)
	}
	for i, node := range sorted(s.in.Nodes, func(a, b *corev1.Node) int { return natural.Compare(a.Name, b.Name) }) {
		t := &target{index: i, name: node.Name, node: node, volumeLimits: limits[node.Name]}
		for _, pod := range running[node.Name] {
			s.addRunning(t, pod)
		}
		own, promised := published[node.Name], []poolSlice(nil)
		if it := s.startingAs(node, own, wide); it != nil {
			own = s.start(t, it, own)
			promised = templateSlices(t.starting[0].Templates)
		}
		t.stock = newStock(append(newest(own), promised...))
		s.slices, s.nodes = append(s.slices, own...), append(s.nodes, t)
	}
}

func (s *shared) addRunning(t *target, pod *corev1.Pod) {
	rules, err := s.parseTopology(pod)
	if err != nil {
		s.warnings = append(s.warnings, fmt.Sprintf("Not taken into account: pod %s: %v", nameOf(pod), err))
		rules = &topology.Pod{Pod: pod}
	}
	t.running = append(t.running, rules)
	t.load = t.load.with(load{requestsOf(pod), s.volumes.Of(pod).Attachments, hostPorts(pod)})
}

func (s *shared) parseTopology(pod *corev1.Pod) (*topology.Pod, error) {
	rules, err := topology.Parse(pod)
	if err != nil {
		return nil, err
	}
	for _, key := range rules.Keys() {
		if key != corev1.LabelHostname && !slices.Contains(s.topologyKeys, key) {
			s.topologyKeys = append(s.topologyKeys, key)
		}
	}
	return rules, nil
}

// startingAs is the instance type of a young node that has not published all its devices yet.
func (s *shared) startingAs(node *corev1.Node, own, wide []*resourceapi.ResourceSlice) *InstanceType {
	if !node.CreationTimestamp.IsZero() && s.settings.Now.Sub(node.CreationTimestamp.Time) > StartupTime {
		return nil
	}
	i := slices.IndexFunc(s.in.InstanceTypes, func(it *InstanceType) bool { return it.Name == node.Labels[corev1.LabelInstanceTypeStable] })
	if i < 0 || s.settings.Starting != nil && !s.settings.Starting(node) {
		return nil
	}
	if ready, _ := gate.Ready(node, s.in.InstanceTypes[i].Templates, slices.Concat(own, wide), nil); ready {
		return nil
	}
	return s.in.InstanceTypes[i]
}

// start lets templates stand for a node's devices, and returns the slices of its other drivers.
func (s *shared) start(t *target, it *InstanceType, own []*resourceapi.ResourceSlice) (others []*resourceapi.ResourceSlice) {
	t.starting = []*allocator.InstanceType{{Name: it.Name, Templates: s.hardwareOf(it).templates}}
	t.node = t.node.DeepCopy()
	t.node.Spec.Taints = slices.DeleteFunc(t.node.Spec.Taints, func(taint corev1.Taint) bool { return slices.Contains(startupTaints, taint.Key) })
	t.load.requests = plus(t.load.requests, s.daemonRequests(t.node, t.running))
	if len(t.volumeLimits) == 0 {
		t.volumeLimits = it.VolumeLimits
	}
	for _, slice := range own {
		if slices.ContainsFunc(it.Templates, func(template allocator.Template) bool { return template.Driver == slice.Spec.Driver }) {
			s.starting = append(s.starting, slice)
		} else {
			others = append(others, slice)
		}
	}
	return others
}

// daemonRequests is what DaemonSets will take on a node, besides their pods already running there.
func (s *shared) daemonRequests(node *corev1.Node, running []*topology.Pod) corev1.ResourceList {
	var sum corev1.ResourceList
	for _, set := range s.in.DaemonSets {
		pod := &corev1.Pod{Spec: set.Spec.Template.Spec}
		matches, err := nodeaffinity.GetRequiredNodeAffinity(pod).Match(node)
		runs := slices.ContainsFunc(running, func(p *topology.Pod) bool { return metav1.IsControlledBy(p, set) })
		if err == nil && matches && !runs && topology.Untolerated(pod, node.Spec.Taints) == nil {
			pod = pod.DeepCopy()
			DefaultRequests(pod)
			sum = plus(sum, requestsOf(pod))
		}
	}
	return sum
}

// freeStranded does what kube-scheduler's PostFilter does for a pod that it cannot place: it
// deletes the claim that an earlier attempt made for extended resources, and deallocates claims
// that nobody else uses if no node that reaches their devices will take the pod.
func (s *shared) freeStranded() {
	pending, wanting := map[types.UID]bool{}, map[types.NamespacedName][]*corev1.Pod{}
	for _, pod := range s.in.Pods {
		if Pending(pod) {
			pending[pod.UID] = true
			for _, name := range ClaimNames(pod) {
				wanting[name] = append(wanting[name], pod)
			}
		}
	}
	var claims []*resourceapi.ResourceClaim
	for _, claim := range s.in.Claims {
		if owner := metav1.GetControllerOfNoCopy(claim); owner != nil && pending[owner.UID] && claim.Annotations[resourceapi.ExtendedResourceClaimAnnotation] == "true" {
			continue
		}
		if pods := wanting[nameOf(claim)]; len(pods) > 0 && s.stranded(claim, pods) {
			claim = deallocated(claim)
		}
		claims = append(claims, claim)
	}
	s.in.Claims = claims
}

func (s *shared) stranded(claim *resourceapi.ResourceClaim, pods []*corev1.Pod) bool {
	allocation, users := claim.Status.Allocation, claim.Status.ReservedFor
	inUse := len(users) > 1 || len(users) == 1 && !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return pod.UID == users[0].UID })
	if allocation == nil || allocation.NodeSelector == nil || inUse {
		return false
	}
	for _, t := range s.nodes {
		if reaches, err := corehelpers.MatchNodeSelectorTerms(t.node, allocation.NodeSelector); err != nil || !reaches {
			continue
		}
		for _, pod := range pods {
			state := &podState{pod: pod, affinity: nodeaffinity.GetRequiredNodeAffinity(pod)}
			if t.refusal(state, withoutExtended(requestsOf(pod))) == "" {
				return false
			}
		}
	}
	return true
}

func deallocated(claim *resourceapi.ResourceClaim) *resourceapi.ResourceClaim {
	return &resourceapi.ResourceClaim{ObjectMeta: claim.ObjectMeta, Spec: claim.Spec}
}
