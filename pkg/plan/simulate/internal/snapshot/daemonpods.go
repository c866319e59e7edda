package snapshot

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// DaemonPlacer gives the pods of DaemonSets their places before any plan is made, as they come to
// a node before other pods do.
type DaemonPlacer struct {
	*Snapshot
	// alloc is made when the first pod needs devices.
	alloc *allocator.Allocator
}

// NewDaemonPlacer starts from the claims that the snapshot has now.
func (s *Snapshot) NewDaemonPlacer() *DaemonPlacer { return &DaemonPlacer{Snapshot: s} }

// Forget gives back the devices of a node that does not exist.
func (p *DaemonPlacer) Forget(id string) {
	if p.alloc != nil {
		p.alloc.Forget(id)
	}
}

// Allocate reserves devices for claims as kube-scheduler would, or says why it cannot.
func (p *DaemonPlacer) Allocate(ctx context.Context, d *Daemon, on allocator.Target, claims []*resourceapi.ResourceClaim) (devices []allocator.DeviceAllocation, refusal string, err error) {
	if len(claims) == 0 {
		return nil, "", nil
	}
	if p.alloc == nil {
		if p.alloc, err = p.NewAllocator(allocator.Predict, p.Input.Claims); err != nil {
			return nil, "", err
		}
	}
	own := slices.Clone(claims)
	for i, claim := range claims {
		if claim.Status.Allocation == nil { // Each node has a claim of its own.
			own[i] = &resourceapi.ResourceClaim{Namespace: claim.Namespace, Name: claim.Name + "-" + on.ID, Spec: claim.Spec}
		}
	}
	var result *allocator.Result
	err = p.Limited(ctx, d.PodInfo, func(ctx context.Context) (err error) {
		result, err = p.alloc.Allocate(ctx, on, own)
		return err
	})
	if err != nil {
		return nil, "", fmt.Errorf("find devices for a DaemonSet: %w", err)
	}
	if result == nil {
		return nil, d.Class.TimedOut, nil
	}
	if len(result.Survivors) == 0 {
		return nil, result.Dropped[0].Reason, nil
	}
	for _, claim := range result.Survivors[0].Placements[0].Claims {
		for _, d := range claim.Devices {
			if !d.AdminAccess {
				devices = append(devices, d)
			}
		}
	}
	if err := p.alloc.Commit(result); err != nil {
		return nil, "", fmt.Errorf("reserve devices for a DaemonSet: %w", err)
	}
	return devices, "", nil
}

// LoadWith is the pod's load without the resources that its claims serve.
func (d *Daemon) LoadWith(requests corev1.ResourceList) noderesources.Load {
	return noderesources.Load{Requests: requests, Volumes: d.Load.Volumes, Ports: d.Load.Ports}
}

// Holding returns templates in which those of the devices are held that are theirs.
func Holding(templates []allocator.Template, devices []allocator.DeviceAllocation) []allocator.Template {
	templates = slices.Clone(templates)
	for i := range templates {
		t := &templates[i]
		for _, d := range devices {
			if d.Template && d.Device.Driver.String() == t.Driver && d.Device.Pool.String() == t.Pool {
				t.Held = append(slices.Clip(t.Held), allocator.HeldDevice{Name: d.Device.Device.String(), Consumed: d.Consumed})
			}
		}
	}
	return templates
}

// daemonOnNode identifies the pod of a DaemonSet on a node.
type daemonOnNode struct {
	set  types.NamespacedName
	node string
}

// addToNodes gives existing nodes the pods that their DaemonSets have yet to create, where they fit.
func (p *DaemonPlacer) addToNodes(ctx context.Context) error {
	if len(p.Daemons) == 0 {
		return nil
	}
	created, noRoom := p.createdDaemonPods(), map[*Daemon][]string{}
	var claims []*resourceapi.ResourceClaim
	for _, t := range p.Nodes {
		var devices []allocator.DeviceAllocation
		unknown := t.labelsToCome(p.Daemons)
		for _, d := range p.Daemons {
			if created[daemonOnNode{d.Set, t.Name}] || t.Node.DeletionTimestamp != nil || !d.RunsOn(t.Node, unknown) {
				continue
			}
			got, fits, err := p.addToNode(ctx, d, t)
			if err != nil {
				return err
			}
			if devices = append(devices, got...); !fits {
				noRoom[d] = append(noRoom[d], t.Name)
			}
		}
		if len(devices) == 0 {
			continue
		}
		claims = append(claims, claimHolding(t.Name, devices))
		if t.Starting != nil {
			t.Held = HeldOf(slices.DeleteFunc(slices.Clone(devices), func(d allocator.DeviceAllocation) bool { return !d.Template }))
			t.Starting = []*allocator.InstanceType{{Name: t.Starting[0].Name, Templates: Holding(t.Starting[0].Templates, devices)}}
		}
	}
	p.Input.Claims = slices.Concat(p.Input.Claims, claims)
	for _, d := range p.Daemons {
		if nodes := noRoom[d]; len(nodes) > 0 {
			p.Warnings = append(p.Warnings, fmt.Sprintf("The pod of DaemonSet %s has no room on nodes %s", d.Set, display.Some(nodes, 3)))
		}
	}
	return nil
}

// addToNode puts the pod of a DaemonSet on a node, if it fits, and returns its devices.
func (p *DaemonPlacer) addToNode(ctx context.Context, d *Daemon, t *NodeInfo) (devices []allocator.DeviceAllocation, fits bool, err error) {
	claims, requests := d.ClaimsOn(t.Node.Status.Allocatable, p.Claims)
	if t.Starting == nil && !NewFilter(d.PodInfo, requests, t.Load).HasRoom(t.Site()) {
		return nil, false, nil
	}
	devices, refusal, err := p.Allocate(ctx, d, allocator.Target{ID: t.Name, Node: t.Node, InstanceTypes: t.Starting}, claims)
	if err != nil || refusal != "" {
		return nil, false, err
	}
	t.Running, t.Load = append(t.Running, d.Topology), t.Load.With(d.LoadWith(requests))
	return devices, true, nil
}

// createdDaemonPods finds the pods of DaemonSets that run or are pending. They are matched by name,
// as a DaemonSet in a file has no UID.
func (s *Snapshot) createdDaemonPods() map[daemonOnNode]bool {
	created := map[daemonOnNode]bool{}
	for _, pod := range s.Input.Pods {
		owner := metav1.GetControllerOfNoCopy(pod)
		if owner == nil || owner.Kind != "DaemonSet" || podstatus.Ended(pod) || s.departing[pod.UID] {
			continue
		}
		set := types.NamespacedName{Namespace: pod.Namespace, Name: owner.Name}
		if pod.Spec.NodeName != "" {
			created[daemonOnNode{set, pod.Spec.NodeName}] = true
			continue
		}
		for _, name := range NodeNamesIn(SelectorsOf(pod)) { // The controller ties a pod to its node by name.
			created[daemonOnNode{set, name}] = true
		}
	}
	return created
}

// claimHolding returns a claim to which the published ones among the devices are allocated.
func claimHolding(node string, devices []allocator.DeviceAllocation) *resourceapi.ResourceClaim {
	claim := &resourceapi.ResourceClaim{Status: resourceapi.ResourceClaimStatus{Allocation: &resourceapi.AllocationResult{}}}
	claim.Name = "daemons/" + node
	for i, d := range devices {
		if d.Template {
			continue
		}
		result := resourceapi.DeviceRequestAllocationResult{Driver: d.Device.Driver.String(), Pool: d.Device.Pool.String(), Device: d.Device.Device.String()}
		if d.Consumed != nil {
			result.ShareID, result.ConsumedCapacity = new(types.UID(fmt.Sprint(claim.Name, "/", i))), maps.Clone(d.Consumed)
		}
		claim.Status.Allocation.Devices.Results = append(claim.Status.Allocation.Devices.Results, result)
	}
	return claim
}
