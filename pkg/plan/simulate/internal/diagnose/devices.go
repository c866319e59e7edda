package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/simulate/internal/pack"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/survey"
	"apportion.dev/apportion/pkg/plan/withdrawn"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// site is a node, or a new node of one option, with the claims that a pod has there.
type site struct {
	survey.Place
	on allocator.Target
	// node is nil for a new node.
	node   *pack.Target
	claims []*resourceapi.ResourceClaim
}

// deviceObstacle says why the pod's claims cannot be met, nil if they can.
func (d *diagnoser) deviceObstacle(ctx context.Context, s site) (*diagnosis.Obstacle, error) {
	result, err := d.Alloc.Allocate(ctx, s.on, s.claims)
	if err != nil {
		return nil, fmt.Errorf("examine pod %s: %w", d.pod.Name, err)
	}
	all, err := d.examine(ctx, s)
	switch {
	case err != nil || len(result.Survivors) > 0:
		return nil, err
	case result.Dropped[0].Unknown:
		return &diagnosis.Obstacle{Cause: diagnosis.Undecided}, nil
	}
	unmet, request := d.firstUnmet(all)
	// Without reasons, the allocator gives only those that are not about which devices are free.
	if dropped := result.Dropped[0]; dropped.Reason != "" && (dropped.Expression == "" || s.node != nil || request == diagnosis.Together) {
		return &diagnosis.Obstacle{Cause: diagnosis.Other, Detail: cmp.Or(tooManyDevices(s.claims), snapshot.Brief(dropped.Reason))}, nil
	}
	if slices.ContainsFunc(unmet, func(e allocator.Examination) bool { return e.Incomplete }) {
		return &diagnosis.Obstacle{Cause: diagnosis.Unpublished}, nil
	}
	cause, devices := s.Of(unmet)
	devices.Request = request
	if len(unmet) == 1 {
		devices.Wanted, devices.Possible = unmet[0].Wanted, min(unmet[0].Possible, unmet[0].Wanted-1)
	}
	if cause == diagnosis.InUse {
		devices.Constraint = d.constraintOf(unmet, request)
		if devices.Misalignment, err = d.misalignment(ctx, s, all); err != nil {
			return nil, err
		}
	}
	return &diagnosis.Obstacle{Cause: cause, Devices: devices}, nil
}

// tooManyDevices says that a claim asks for more devices than it can hold; empty if none does.
func tooManyDevices(claims []*resourceapi.ResourceClaim) string {
	for _, claim := range claims {
		var count int64
		for _, r := range claim.Spec.Devices.Requests {
			if r.Exactly != nil {
				count += min(r.Exactly.Count, resourceapi.AllocationResultsMaxSize+1)
			}
		}
		if count > resourceapi.AllocationResultsMaxSize {
			return fmt.Sprintf("a claim holds at most %d devices", resourceapi.AllocationResultsMaxSize)
		}
	}
	return ""
}

// examine asks the allocator about the site's devices, the withdrawn ones included, and notes their models.
func (d *diagnoser) examine(ctx context.Context, s site) ([]allocator.Examination, error) {
	all, err := d.Alloc.Examine(ctx, s.on, s.claims)
	if err != nil {
		return nil, fmt.Errorf("examine pod %s: %w", d.pod.Name, err)
	}
	if s.node != nil && s.node.Starting == nil && slices.ContainsFunc(all, s.MayLackPartitions) {
		more, err := d.examineWithdrawn(ctx, s)
		if err != nil {
			return nil, err
		}
		for i := range more {
			all[i].Devices = append(all[i].Devices, more[i].Devices...)
		}
	}

	all = slices.DeleteFunc(all, func(e allocator.Examination) bool { return gpurequest.OnlySpreads(e.Request) })
	mayHang := s.node != nil && d.allWithdrawals().mayHang[s.node.Name]
	for _, e := range all {
		seen := d.alternativeOf(e).Seen
		for _, device := range e.Devices {
			model := survey.ModelOf(device)
			model.InCluster = s.node != nil
			model.MayHang = mayHang
			seen[model] = seen[model].With(device.Match)
		}
	}
	return all, nil
}

// examineWithdrawn examines the partitions that a node does not publish for lack of room.
func (d *diagnoser) examineWithdrawn(ctx context.Context, s site) ([]allocator.Examination, error) {
	empty := d.withdrawnOf(s.node)
	if len(empty.Templates) == 0 {
		return nil, nil
	}
	on := allocator.Target{ID: snapshot.NewNodeHostname, Node: &corev1.Node{}, InstanceTypes: []*allocator.InstanceType{empty}}
	on.Node.Name = snapshot.NewNodeHostname
	all, err := d.Alloc.Examine(ctx, on, s.claims)
	if err != nil {
		return nil, fmt.Errorf("examine the withdrawn partitions of node %s: %w", s.node.Name, err)
	}
	for i := range all { // Leave out the devices that all nodes reach.
		all[i].Devices = slices.DeleteFunc(all[i].Devices, func(e allocator.ExaminedDevice) bool { return e.ID.Pool.String() != "" })
	}
	return all, nil
}

// withdrawals finds the partitions that nodes have withdrawn, once for each node.
type withdrawals struct {
	restorer  *withdrawn.Restorer
	published map[string][]*resourceapi.ResourceSlice
	ofNode    map[string]*allocator.InstanceType
	// mayHang has the nodes that withhold partitions because of their NVIDIA driver.
	mayHang map[string]bool
}

func (p *explainer) allWithdrawals() *withdrawals {
	c := p.Cluster
	if p.withdrawals == nil {
		p.withdrawals = &withdrawals{withdrawn.New(c.Input.Claims), map[string][]*resourceapi.ResourceSlice{}, map[string]*allocator.InstanceType{}, map[string]bool{}}
		for _, slice := range c.Input.Slices {
			if node := slice.Spec.NodeName; node != nil {
				p.withdrawals.published[*node] = append(p.withdrawals.published[*node], slice)
				p.withdrawals.mayHang[*node] = p.withdrawals.mayHang[*node] || devicemodel.WithholdsPartitions(slice)
			}
		}
	}
	return p.withdrawals
}

// withdrawnOf has one withdrawn partition of each profile and GPU of a node. They consume no counters.
func (p *explainer) withdrawnOf(t *pack.Target) *allocator.InstanceType {
	w := p.allWithdrawals()
	if w.ofNode[t.Name] == nil {
		full, _ := w.restorer.Restore(w.published[t.Name])
		w.ofNode[t.Name] = &allocator.InstanceType{Name: "withdrawn", Templates: survey.Withdrawn(t.Devices, full)}
	}
	return w.ofNode[t.Name]
}

func (d *diagnoser) alternativeOf(e allocator.Examination) *diagnosis.Alternative {
	at := d.positions[requestName{e.Claim, e.Request}]
	return &d.result.Requests[at.request].Alternatives[at.alternative]
}

// firstUnmet returns the alternatives of the first request that cannot be met even by itself, and its
// position. If there is none, it returns all.
func (d *diagnoser) firstUnmet(all []allocator.Examination) ([]allocator.Examination, int) {
	for i := range d.result.Requests {
		own := slices.DeleteFunc(slices.Clone(all), func(e allocator.Examination) bool { return d.positions[requestName{e.Claim, e.Request}].request != i })
		if len(own) > 0 && !slices.ContainsFunc(own, func(e allocator.Examination) bool { return e.Possible >= e.Wanted }) {
			return own, i
		}
	}
	return all, diagnosis.Together
}

// constraintOf is the constraint that keeps a request from devices that it could have without.
func (d *diagnoser) constraintOf(unmet []allocator.Examination, request int) *diagnosis.Constraint {
	for _, e := range unmet {
		for _, c := range d.alternativeOf(e).Constraints {
			if c.Attribute == e.Constraint && request != diagnosis.Together {
				return &c
			}
		}
	}
	return nil
}

// findSmaller looks for a smaller request that a node could meet, if only devices keep the pod from it.
func (d *diagnoser) findSmaller(ctx context.Context, s site, devices *diagnosis.Devices) error {
	requests, best := d.result.Requests, &d.result.Smaller
	if devices == nil || len(requests) != 1 || len(requests[0].Alternatives) != 1 || requests[0].Alternatives[0].AdminAccess {
		return nil
	}
	asked := requests[0].Alternatives[0]
	for count := int64(devices.Possible); count > best.Count.Amount; count-- {
		fits, err := d.fitsWith(ctx, s, func(r *resourceapi.ExactDeviceRequest) {
			r.AllocationMode, r.Count = resourceapi.DeviceAllocationModeExactCount, count
		})
		if err != nil {
			return err
		}
		if fits {
			best.Count = diagnosis.Offer{Node: s.node.Name, Amount: count}
		}
	}
	if asked.Count != 1 {
		return nil
	}
	if partition := devices.Left.Partition; partition.Amount < leastMemory(asked) && len(asked.Constraints) == 0 {
		partition.Node = s.node.Name
		best.Partition = best.Partition.Or(partition)
	}
	share := diagnosis.Offer{Node: s.node.Name, Amount: devices.Left.Share >> 30 << 30} // in whole Gi
	if share.Amount <= best.Share.Amount || share.Amount >= leastMemory(asked) {
		return nil
	}
	fits, err := d.fitsWith(ctx, s, func(r *resourceapi.ExactDeviceRequest) {
		r.Capacity = &resourceapi.CapacityRequirements{Requests: map[resourceapi.QualifiedName]resource.Quantity{}}
		maps.Copy(r.Capacity.Requests, asked.Capacity)
		r.Capacity.Requests[devicemodel.CapacityMemory] = *resource.NewQuantity(share.Amount, resource.BinarySI)
	})
	if fits {
		best.Share = share
	}
	return err
}

// leastMemory is how much memory the request gets at least in the cluster, in bytes; 0 if that is unknown.
func leastMemory(a diagnosis.Alternative) (least int64) {
	if memory, asked := a.Capacity[devicemodel.CapacityMemory]; asked {
		return memory.Value()
	}
	for model, matches := range a.Seen {
		if matches.Has(allocator.Matches) && !model.Replicas && (least == 0 || model.Memory < least) {
			least = model.Memory
		}
	}
	return least
}

// fitsWith says whether the site could meet the pod's only request after a change.
func (d *diagnoser) fitsWith(ctx context.Context, s site, change func(*resourceapi.ExactDeviceRequest)) (bool, error) {
	i := slices.IndexFunc(s.claims, func(claim *resourceapi.ResourceClaim) bool {
		return d.IsOpen(claim) && len(claim.Spec.Devices.Requests) == 1 && gpurequest.WithoutSpread(claim.Spec.Devices.Requests[0]).Exactly != nil
	})
	if i < 0 {
		return false, nil
	}
	claims := slices.Clone(s.claims)
	claims[i] = claims[i].DeepCopy()
	claims[i].Spec.Devices.Requests[0] = gpurequest.WithoutSpread(claims[i].Spec.Devices.Requests[0])
	change(claims[i].Spec.Devices.Requests[0].Exactly)
	result, err := d.Alloc.Allocate(ctx, s.on, claims)
	if err != nil {
		return false, fmt.Errorf("try a smaller request for pod %s: %w", d.pod.Name, err)
	}
	return len(result.Survivors) > 0, nil
}
