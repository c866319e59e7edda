// Command schedulercost measures the allocator of kube-scheduler 1.38 for "make bench-scheduler".
// It reads a job of bench/allocator on standard input, and writes the results.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"

	resourceapi "k8s.io/api/resource/v1"
	draapi "k8s.io/dynamic-resource-allocation/api"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"

	"apportion.dev/apportion/bench/allocator/kubescheduler"
)

// features are the feature gates of Kubernetes 1.38 at their defaults.
var features = structured.Features{
	AdminAccess:             true,
	PrioritizedList:         true,
	PartitionableDevices:    true,
	DeviceTaints:            true,
	DeviceBindingAndStatus:  true,
	ConsumableCapacity:      true,
	FractionalCapacityRange: true,
	ListTypeAttributes:      true,
	OptionalNodeOperations:  true,
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := kubescheduler.Serve(ctx, os.Stdin, os.Stdout, release)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "schedulercost:", err)
		os.Exit(1)
	}
}

// release converts the slices once, as the informer of kube-scheduler 1.38 does.
func release(c kubescheduler.Cluster) (func(context.Context) (structured.Allocator, error), error) {
	slices := make([]*draapi.ResourceSlice, len(c.Slices))
	for i, slice := range c.Slices {
		slices[i] = &draapi.ResourceSlice{}
		if err := draapi.Convert_v1_ResourceSlice_To_api_ResourceSlice(slice, slices[i], nil); err != nil {
			return nil, fmt.Errorf("convert the slice %s: %w", slice.Name, err)
		}
	}
	var state structured.AllocatedState
	structured.AddToAllocatedState(&state, func(yield func(*resourceapi.AllocationResult) bool) {
		yield(&resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: c.Held}})
	}, features)
	cache := cel.NewCache(kubescheduler.CELCacheSize, cel.Features{EnableConsumableCapacity: true, EnableListTypeAttributes: true})
	return func(ctx context.Context) (structured.Allocator, error) {
		return structured.NewAllocator(ctx, features, state, c.Classes, slices, cache)
	}, nil
}
