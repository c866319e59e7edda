package trial

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// trialClaims are the claims that are allocated in a trial, or were.
type trialClaims struct {
	byName map[types.NamespacedName]*trialClaim
	// byNode has the claims that have held devices of each node's own pools; the key nil is for other
	// pools. byPod has the claims that have been reserved for each pod. Neither shrinks.
	byNode map[*trialNode][]*trialClaim
	byPod  map[types.UID][]*trialClaim
	// owners are the nodes of pools; nil for a pool that does not belong to one.
	owners map[poolName]*trialNode
	// ending are the pods that are being deleted, and those that have ended and still have claims.
	ending []types.UID
}

// trialClaim is the present state of a claim. The object is replaced and never changed.
type trialClaim struct{ now *resourceapi.ResourceClaim }

type poolName struct{ driver, pool string }

// readPools gives each node the slices of the pools that are its alone.
func (t *Trial) readPools() {
	owners := map[poolName]*trialNode{}
	all := slices.DeleteFunc(slices.Clone(t.snapshot.Input.Slices), func(s *resourceapi.ResourceSlice) bool {
		return s.Spec.NodeName != nil && t.nodes[*s.Spec.NodeName] == nil
	})
	for _, slice := range all {
		name, n := poolName{slice.Spec.Driver, slice.Spec.Pool.Name}, t.nodes[ptr.Deref(slice.Spec.NodeName, "")]
		if other, seen := owners[name]; seen && other != n {
			n = nil
		}
		owners[name] = n
	}
	for _, slice := range all {
		if n := owners[poolName{slice.Spec.Driver, slice.Spec.Pool.Name}]; n != nil {
			n.published = append(n.published, slice)
		} else {
			t.sharedSlices = append(t.sharedSlices, slice)
		}
	}
	t.sharedSlices, t.claims.owners = snapshot.WithTaintRules(t.sharedSlices, t.snapshot.Input.TaintRules), owners
}

func (t *Trial) readClaims() {
	in, x := t.snapshot.Input, &t.claims
	x.byName, x.byPod = make(map[types.NamespacedName]*trialClaim, len(in.Claims)), make(map[types.UID][]*trialClaim, len(in.Claims))
	x.byNode = map[*trialNode][]*trialClaim{}
	for _, claim := range in.Claims {
		if claim.Status.Allocation != nil {
			c := &trialClaim{claim}
			x.byName[podclaims.NameOf(claim)] = c
			x.index(c)
		}
	}
	elsewhere := map[types.UID]bool{}
	for _, pod := range in.Pods {
		if t.residents[pod.UID] == nil {
			elsewhere[pod.UID] = true
		}
		if pod.DeletionTimestamp != nil || podstatus.Ended(pod) && x.byPod[pod.UID] != nil {
			x.ending = append(x.ending, pod.UID)
		}
	}
	for _, claim := range in.Claims {
		for _, consumer := range claim.Status.ReservedFor {
			if (t.options.AllPods || claim.DeletionTimestamp != nil) && t.residents[consumer.UID] == nil && !elsewhere[consumer.UID] {
				x.ending = append(x.ending, consumer.UID)
			}
		}
	}
}

// index files an allocated claim under its present nodes and pods.
func (x *trialClaims) index(c *trialClaim) {
	for _, n := range x.nodesOf(c.now) {
		if !slices.Contains(x.byNode[n], c) {
			x.byNode[n] = append(x.byNode[n], c)
		}
	}
	for _, consumer := range c.now.Status.ReservedFor {
		if isPod(consumer) && !slices.Contains(x.byPod[consumer.UID], c) {
			x.byPod[consumer.UID] = append(x.byPod[consumer.UID], c)
		}
	}
}

// nodesOf returns the owners of the pools of a claim's devices.
func (x *trialClaims) nodesOf(claim *resourceapi.ResourceClaim) (nodes []*trialNode) {
	if claim.Status.Allocation == nil {
		return nil
	}
	for i := range claim.Status.Allocation.Devices.Results {
		result := &claim.Status.Allocation.Devices.Results[i]
		if n, published := x.owners[poolName{result.Driver, result.Pool}]; published && !slices.Contains(nodes, n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// on returns the claims that hold devices of a node's own pools, or of other pools for nil.
func (x *trialClaims) on(n *trialNode) (claims []*resourceapi.ResourceClaim) {
	for _, c := range x.byNode[n] {
		if slices.Contains(x.nodesOf(c.now), n) {
			claims = append(claims, c.now)
		}
	}
	return claims
}

// present returns the present state of a claim.
func (x *trialClaims) present(claim *resourceapi.ResourceClaim) *resourceapi.ResourceClaim {
	// An equal object would do for one that is unallocated, but the allocator remembers claims by address.
	if c := x.byName[podclaims.NameOf(claim)]; c != nil && (c.now.Status.Allocation != nil || claim.Status.Allocation != nil) {
		return c.now
	}
	return claim
}

func isPod(consumer resourceapi.ResourceClaimConsumerReference) bool {
	return consumer.APIGroup == corev1.GroupName && consumer.Resource == string(corev1.ResourcePods)
}

// Claims returns the claims that now hold devices of a node's own pools. They must not be changed.
func (t *Trial) Claims(node string) []*resourceapi.ResourceClaim {
	if n := t.nodes[node]; n != nil {
		return t.claims.on(n)
	}
	return nil
}

// ClaimsOf returns the claims that are now reserved for a pod. They must not be changed.
func (t *Trial) ClaimsOf(pod *corev1.Pod) (claims []*resourceapi.ResourceClaim) {
	for _, c := range t.claims.byPod[pod.UID] {
		if !snapshot.NewUser(pod, c.now) {
			claims = append(claims, c.now)
		}
	}
	return claims
}

// Devices describes what a pod on a node has now.
func (t *Trial) Devices(pod *corev1.Pod) (devices []model.Device) {
	r := t.residents[pod.UID]
	if r == nil {
		return nil
	}
	var held allocator.ClaimAllocation
	for _, claim := range t.ClaimsOf(pod) {
		for _, d := range claim.Status.Allocation.Devices.Results {
			held.Devices = append(held.Devices, allocator.DeviceAllocation{
				Request: d.Request, Device: schedulerapi.MakeDeviceID(d.Driver, d.Pool, d.Device), AdminAccess: ptr.Deref(d.AdminAccess, false), Consumed: d.ConsumedCapacity,
			})
		}
	}
	return snapshot.DescribeClaims([]allocator.ClaimAllocation{held}, t.fullNode(r.node).devices(), t.snapshot.NetworkDevices)[0].Devices
}

// release takes a pod out of the consumers of its claims.
func (t *Trial) release(pod types.UID) {
	for _, c := range t.claims.byPod[pod] {
		others := slices.DeleteFunc(slices.Clone(c.now.Status.ReservedFor), func(consumer resourceapi.ResourceClaimConsumerReference) bool {
			return isPod(consumer) && consumer.UID == pod
		})
		if len(others) == len(c.now.Status.ReservedFor) {
			continue
		}
		next := snapshot.Deallocated(c.now)
		if len(others) > 0 {
			next.Status.Allocation, next.Status.ReservedFor = c.now.Status.Allocation, others
		}
		t.setClaim(c, next)
	}
}

// reserve adds a pod to the consumers of a claim, and gives that an allocation unless it is nil.
func (t *Trial) reserve(claim *resourceapi.ResourceClaim, pod *corev1.Pod, allocation *resourceapi.AllocationResult) {
	name := podclaims.NameOf(claim)
	if t.claims.byName[name] == nil {
		t.claims.byName[name] = &trialClaim{claim}
	}
	next := *claim
	if allocation != nil {
		next.Status = resourceapi.ResourceClaimStatus{Allocation: allocation}
	}
	if snapshot.NewUser(pod, &next) {
		consumer := resourceapi.ResourceClaimConsumerReference{Resource: string(corev1.ResourcePods), Name: pod.Name, UID: pod.UID}
		next.Status.ReservedFor = append(slices.Clip(next.Status.ReservedFor), consumer)
	}
	t.setClaim(t.claims.byName[name], &next)
	t.claims.index(t.claims.byName[name])
}

func (t *Trial) setClaim(c *trialClaim, next *resourceapi.ResourceClaim) {
	old, nodes := c.now, t.claims.nodesOf(c.now)
	count := func(by int) {
		for _, n := range nodes {
			if n == nil {
				continue
			}
			n.changes += by
			if next.Status.Allocation == nil {
				n.releases += by
			}
		}
	}
	c.now = next
	count(1)
	t.record(func() {
		c.now = old
		count(-1)
	})
}

// allocationOf is what kube-scheduler would write into a claim's status. It ties the claim to the
// node even if others reach its devices.
func (t *Trial) allocationOf(claim allocator.ClaimAllocation, n *trialNode) *resourceapi.AllocationResult {
	allocation := &resourceapi.AllocationResult{NodeSelector: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchFields: []corev1.NodeSelectorRequirement{{Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{n.Name}}},
	}}}}
	for i, d := range claim.Devices {
		result := resourceapi.DeviceRequestAllocationResult{
			Request: d.Request, Driver: d.Device.Driver.String(), Pool: d.Device.Pool.String(), Device: d.Device.Device.String(),
			AdminAccess: new(d.AdminAccess), ConsumedCapacity: d.Consumed,
		}
		device := t.fullNode(n).devices().Find(d.Device)
		if device == nil {
			device = t.snapshot.NetworkDevices.Find(d.Device)
		}
		if d.Consumed != nil || device != nil && ptr.Deref(device.AllowMultipleAllocations, false) {
			result.ShareID = new(types.UID(fmt.Sprint(claim.Claim, "/", i)))
		}
		allocation.Devices.Results = append(allocation.Devices.Results, result)
	}
	return allocation
}
