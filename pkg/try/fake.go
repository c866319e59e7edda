// Package try runs the kubelet plugin and the exporter without a cluster, gives devices to pods, and
// prints what the programs then say. [Fake] does that on fake GPUs, and [Real] on one of this machine's.
package try

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/try/standalone"
	"apportion.dev/apportion/pkg/util/display"
)

// Fake runs the cluster's pods on fake nodes, with the programs of a directory.
func Fake(ctx context.Context, programs string, c *Cluster) (err error) {
	r, err := newRig(c, programs)
	defer func() { err = errors.Join(err, r.stop()) }()
	if err != nil {
		return err
	}

	for _, step := range []func(context.Context) error{
		r.startFakeNodes, r.showOffers, r.showRequests, r.schedule, r.pretendWork, r.preparePods, r.pretendWorkOnPartitions,
		r.showOwners, r.showSpec, r.showMetric, r.showWaiting, r.showMap,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// startFakeNodes returns when the nodes have published their devices and labels.
func (r *rig) startFakeNodes(ctx context.Context) error {
	for i, machine := range machines {
		if err := r.startNode(ctx, standalone.Options{Node: r.Nodes[i], GPUs: machine.gpus}); err != nil {
			return fmt.Errorf("start %s: %w", machine.name, err)
		}
	}
	if err := r.awaitLabels(ctx); err != nil {
		return err
	}

	for _, note := range r.dropUnmatchedSelectors() {
		fmt.Fprintln(os.Stderr, display.Line(note))
	}
	fmt.Println("The plugin, the exporter and kube-scheduler's allocator are real. The GPUs and their load are fake,")
	fmt.Println("the API server and the kubelet are stand-ins, and no container runs.")
	return nil
}

// pretendWork has whole GPUs and shares use three quarters of what they hold, so that the metrics show
// something.
func (r *rig) pretendWork(context.Context) error {
	for _, n := range r.nodes {
		machine, err := n.Machine().Summary()
		if err != nil {
			return err
		}

		for _, gpu := range machine.GPUs {
			used := min(r.heldBytes(gpu.UUID), gpu.MemoryTotalBytes) / 4 * 3
			load := fakegpu.Load{MemoryBytes: used, GPUPercent: uint32(100 * used / gpu.MemoryTotalBytes)}
			if err := n.Machine().SetLoad(gpu.UUID, load); err != nil {
				return err
			}
		}
	}
	return nil
}

// pretendWorkOnPartitions does the same once partitions exist. Those of the smallest size stay idle, so that
// there is also waste to find.
func (r *rig) pretendWorkOnPartitions(context.Context) error {
	// It is beyond the IDs that Linux gives, so no real process is taken for the load.
	const firstPID = 1 << 23

	for _, n := range r.nodes {
		machine, err := n.Machine().Summary()
		if err != nil {
			return err
		}

		for _, gpu := range machine.GPUs {
			load := fakegpu.Load{GPUPercent: 75}
			for i, partition := range gpu.MIG {
				if !strings.HasPrefix(partition.Profile, "1g.10gb") {
					load.Processes = append(load.Processes, fakegpu.Process{PID: uint32(firstPID + i), MemoryBytes: 12 << 30, MIGDevice: partition.UUID})
				}
			}
			if len(load.Processes) == 0 {
				continue
			}

			if err := n.Machine().SetLoad(gpu.UUID, load); err != nil {
				return err
			}
		}
	}
	return nil
}

// heldBytes is the memory that claims hold of the GPU with a UUID.
func (r *rig) heldBytes(uuid string) (bytes uint64) {
	for _, claim := range r.Claims {
		if claim.Status.Allocation == nil {
			continue
		}
		for _, result := range claim.Status.Allocation.Devices.Results {
			if memory := result.ConsumedCapacity[devicemodel.CapacityMemory]; isOnGPU(result.Device, uuid) {
				bytes += uint64(memory.Value())
			}
		}
	}
	return bytes
}

// isOnGPU reports whether a published device is the GPU with a UUID, or one of its partitions.
func isOnGPU(device, uuid string) bool {
	name, err := devicemodel.Parse(device)
	return err == nil && strings.HasPrefix(strings.ReplaceAll(uuid, "-", ""), "GPU"+name.GPU)
}
