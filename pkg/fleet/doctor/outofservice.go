package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/util/display"
)

// checkOutOfService reminds of the GPUs that an administrator has taken out.
func (c *cluster) checkOutOfService(ctx context.Context) (found Findings, _ error) {
	for _, node := range c.nodes {
		gpus := devicemodel.OutOfService(node.Annotations)
		if len(gpus) == 0 {
			continue
		}

		claims, _ := c.allClaims(ctx) // checkPods returns that error.
		inUse := ""
		if pods := podsOn(claims, node.Name, func(gpu string) bool { return devicemodel.NamesGPU(gpus, gpu) }); len(pods) > 0 {
			inUse = ", still used by " + display.Some(pods, 10)
		}
		found.warnOfNode(node.Name, fmt.Sprintf("Out of service: %s%s. To end that, run: kubectl annotate node %s %s-",
			display.Line(strings.Join(gpus, ", ")), inUse, node.Name, devicemodel.OutOfServiceAnnotation))
	}
	return found, nil
}

// podsOn returns the sorted names of the pods that hold the chosen GPUs of a node, or parts of them.
func podsOn(claims []resourceapi.ResourceClaim, node string, chosen func(gpu string) bool) (pods []string) {
	for _, claim := range claims {
		if claim.Status.Allocation == nil {
			continue
		}

		holds := slices.ContainsFunc(claim.Status.Allocation.Devices.Results, func(r resourceapi.DeviceRequestAllocationResult) bool {
			return r.Pool == node && !ptr.Deref(r.AdminAccess, false) && chosen(deviceset.GPUOf(r.Device))
		})
		for _, pod := range claim.Status.ReservedFor {
			if holds {
				pods = append(pods, claim.Namespace+"/"+pod.Name)
			}
		}
	}
	slices.Sort(pods)
	return slices.Compact(pods)
}
