// Command kube136 allocates claims with the allocator of kube-scheduler 1.36.1, which has bugs that
// the plugin must not expose. It reads one question in JSON, and writes the results, null for none.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"
)

type question struct {
	Node   *corev1.Node
	Slices []*resourceapi.ResourceSlice
	// Class is the only DeviceClass.
	Class *resourceapi.DeviceClass
	// Shares are those that other claims hold.
	Shares []resourceapi.DeviceRequestAllocationResult
	Claims []*resourceapi.ResourceClaim
}

func (q question) List() ([]*resourceapi.DeviceClass, error) {
	return []*resourceapi.DeviceClass{q.Class}, nil
}
func (q question) Get(string) (*resourceapi.DeviceClass, error) { return q.Class, nil }

func main() {
	if err := answer(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "kube136:", err)
		os.Exit(1)
	}
}

func answer(ctx context.Context) error {
	var q question
	if err := json.NewDecoder(os.Stdin).Decode(&q); err != nil {
		return err
	}
	held := structured.AllocatedState{AllocatedSharedDeviceIDs: sets.New[structured.SharedDeviceID](), AggregatedCapacity: structured.NewConsumedCapacityCollection()}
	for _, share := range q.Shares {
		id := structured.MakeDeviceID(share.Driver, share.Pool, share.Device)
		held.AllocatedSharedDeviceIDs.Insert(structured.MakeSharedDeviceID(id, share.ShareID))
		held.AggregatedCapacity.Insert(structured.NewDeviceConsumedCapacity(id, share.ConsumedCapacity))
	}
	defaults := structured.Features{AdminAccess: true, ConsumableCapacity: true, DeviceBindingAndStatus: true, DeviceTaints: true, PartitionableDevices: true, PrioritizedList: true}
	allocator, err := structured.NewAllocator(ctx, defaults, held, q, q.Slices, cel.NewCache(10, cel.Features{EnableConsumableCapacity: true}))
	if err != nil {
		return err
	}
	results, err := allocator.Allocate(ctx, q.Node, q.Claims)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(results)
}
