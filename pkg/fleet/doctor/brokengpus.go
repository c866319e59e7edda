package doctor

import (
	"context"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/util/display"
)

// checkBrokenGPUs names the pods that hold a GPU or a partition which is unhealthy or missing.
func (c *cluster) checkBrokenGPUs(ctx context.Context) (found Findings, _ error) {
	isBroken := func(taint resourceapi.DeviceTaint) bool {
		key, _ := strings.CutPrefix(taint.Key, c.Driver+"/")
		return key == devicemodel.TaintMissing || (key == devicemodel.TaintHealth && health.Action(taint.Value).IsUnhealthy())
	}

	suspects := sets.New[string]()
	for _, node := range c.gpuNodes {
		if !isReady(node.Status) || node.Status.HealthyGPUs != node.Status.GPUs {
			suspects.Insert(node.Name)
		}
	}

	// A partition's fault does not show in its GPUNode.
	claims, _ := c.allClaims(ctx) // checkPods returns that error.
	for _, claim := range claims {
		for _, result := range ptr.Deref(claim.Status.Allocation, resourceapi.AllocationResult{}).Devices.Results {
			if result.Driver == c.Driver && deviceset.GPUOf(result.Device) != result.Device && (wholeCluster(c) || result.Pool == c.Node) {
				suspects.Insert(result.Pool)
			}
		}
	}

	broken := map[string]sets.Set[string]{}
	err := c.eachSlice(ctx, c.Driver, suspects, func(node string, slice *resourceapi.ResourceSlice) {
		for _, device := range slice.Spec.Devices {
			if slices.ContainsFunc(device.Taints, isBroken) {
				broken[node] = broken[node].Union(sets.New(device.Name))
			}
		}
	})

	// The warnings are kept by node, so the order of the nodes does not show.
	for node, devices := range broken {
		gpus := sets.New[string]()
		for device := range devices {
			gpus.Insert(deviceset.GPUOf(device))
		}
		for _, gpu := range sets.List(gpus) {
			isHit := func(device string) bool { return deviceset.GPUOf(device) == gpu && devices.HasAny(gpu, device) }
			what := "a broken partition of the GPU " + gpu
			if devices.Has(gpu) {
				what = "the broken GPU " + gpu + ", or a part of it"
			}
			if pods := podsOn(claims, node, isHit); len(pods) > 0 {
				found.warnOfNode(node, "These pods hold "+what+": "+display.Some(pods, 10))
			}
		}
	}
	return found, err
}
