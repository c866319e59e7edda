package contender

import (
	"context"
	"fmt"

	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"

	"apportion.dev/apportion/bench/allocator/internal/setting"
	"apportion.dev/apportion/bench/allocator/kubescheduler"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

// features are the feature gates of Kubernetes 1.37 at their defaults, with which
// structured.NewAllocator takes the implementation "incubating".
var features = structured.Features{
	AdminAccess:             true,
	PrioritizedList:         true,
	PartitionableDevices:    true,
	DeviceTaints:            true,
	DeviceBindingAndStatus:  true,
	ConsumableCapacity:      true,
	FractionalCapacityRange: true,
}

// kubeScheduler asks node by node, the only way it knows: an instance type is represented by a
// node that has already published. Its allocator is made once, although kube-scheduler makes
// one for each pod.
func kubeScheduler(s setting.Setting) (Start, error) {
	nodes, slices := s.NodesFor()
	nodes = inZone(nodes, s.Zone)
	lister := kubescheduler.Classes(s.Classes)
	claims := inTurn(s)
	return func(ctx context.Context) (Call, error) {
		cache := cel.NewCache(kubescheduler.CELCacheSize, cel.Features{EnableConsumableCapacity: true})
		alloc, err := structured.NewAllocator(ctx, features, s.Allocated, lister, slices, cache)
		if err != nil {
			return nil, fmt.Errorf("making the allocator: %w", err)
		}
		return func(ctx context.Context) (int, error) {
			return kubescheduler.Fitting(ctx, alloc, nodes, claims())
		}, nil
	}, nil
}

// KubeScheduler137 is the release whose libraries this module has.
func KubeScheduler137(c kubescheduler.Cluster) (func(context.Context) (structured.Allocator, error), error) {
	state := busynodes.NewAllocated()
	for _, held := range c.Held {
		id := structured.MakeDeviceID(held.Driver, held.Pool, held.Device)
		if held.ShareID == nil {
			state.AllocatedDevices.Insert(id)
			continue
		}
		state.AllocatedSharedDeviceIDs.Insert(structured.MakeSharedDeviceID(id, held.ShareID))
		state.AggregatedCapacity.Insert(structured.NewDeviceConsumedCapacity(id, held.ConsumedCapacity))
	}
	cache := cel.NewCache(kubescheduler.CELCacheSize, cel.Features{EnableConsumableCapacity: true})
	return func(ctx context.Context) (structured.Allocator, error) {
		return structured.NewAllocator(ctx, features, state, c.Classes, c.Slices, cache)
	}, nil
}
