package check

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"apportion.dev/apportion/api/resource/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/protocol/podevent"
	"apportion.dev/apportion/pkg/util/display"
)

// overrunShare is the memory that the row's container may use, in bytes.
func overrunShare(gpu device) uint64 {
	share := uint64(512 * mebibyte)
	if policy := gpu.Capacity[devicemodel.CapacityMemory].RequestPolicy; policy != nil && policy.ValidRange != nil {
		share = max(share, uint64(policy.ValidRange.Min.Value()))
	}
	return share
}

// overrunAllocation is what that container allocates. It also exceeds what sharing.reservedMemory is
// likely to hold back, and leaves room for the CUDA context.
func overrunAllocation(gpu device) uint64 { return gpu.memory() / 4 * 3 / mebibyte * mebibyte }

// divideGPU gives a claim two shares that together reserve all of one GPU, so that the overrun of the
// first can harm no other pod. No container uses the second.
func divideGPU(claim *resourceapi.ResourceClaim, driver string, gpu device) {
	amounts := func(memory uint64, shares int64) *resourceapi.CapacityRequirements {
		return &resourceapi.CapacityRequirements{Requests: map[resourceapi.QualifiedName]resource.Quantity{
			devicemodel.CapacityMemory: *resource.NewQuantity(int64(memory), resource.BinarySI),
			devicemodel.CapacityShares: *resource.NewQuantity(shares, resource.DecimalSI),
		}}
	}

	devices := &claim.Spec.Devices
	rest := resourceapi.DeviceRequest{Name: "neighbor", Exactly: devices.Requests[0].Exactly.DeepCopy()}
	rest.Exactly.Capacity = amounts(gpu.memory()-overrunShare(gpu), gpu.amount(devicemodel.CapacityShares)-1)
	devices.Requests[0].Exactly.Capacity = amounts(overrunShare(gpu), 1)
	devices.Requests = append(devices.Requests, rest)

	sameGPU := resourceapi.FullyQualifiedName(driver + "/" + devicemodel.AttributeUUID)
	devices.Constraints = []resourceapi.DeviceConstraint{{MatchAttribute: &sameGPU}}
}

// overrun has a container take its neighbor's memory, and waits until the kubelet plugin has killed it.
func (c *checker) overrun(ctx context.Context, t target) (Row, error) {
	return c.try(ctx, Overrun, t, func(p *trial) Row {
		if row, ok := judgeCUDA(p.node, p.report); !ok {
			return row
		}
		if memory, ok := p.memorySettings(); ok && memory.Overrun != v1alpha1.OverrunKill {
			return skipped("", "the DeviceClass does not have overruns killed")
		}

		took := fmt.Sprintf("%s in a share of %s", display.MiB(overrunAllocation(p.device)), display.MiB(overrunShare(p.device)))
		if len(p.report.Allocations) != 1 || p.report.Allocations[0].Error != nil {
			return failed(`look for a process outside Kubernetes with "nvidia-smi" on the node`, "the pod could not allocate %s", took)
		}
		if err := c.awaitKill(ctx, p.pod); err != nil {
			return failed(`shares on this node can take each other's memory; `+reportIt+`, with the output of "nvidia-smi" while a pod uses the GPU`,
				"a process that took %s was not killed within %s: %v", took, c.Timeout, err)
		}
		return passed("a process that took %s was killed", took)
	})
}

// awaitKill returns when the pod has failed and has the Event that says why.
func (c *checker) awaitKill(ctx context.Context, pod *corev1.Pod) error {
	return wait.PollUntilContextTimeout(ctx, pollInterval, c.Timeout, true, func(ctx context.Context) (bool, error) {
		now, err := c.Client.CoreV1().Pods(pod.Namespace).Get(ctx, pod.Name, metav1.GetOptions{})
		if err != nil || now.Status.Phase != corev1.PodFailed {
			return false, err
		}

		events, err := c.eventsOf(ctx, now)
		if err != nil {
			return false, err
		}
		return slices.ContainsFunc(events.Items, func(e corev1.Event) bool { return e.Reason == podevent.OverrunKilled }), nil
	})
}
