package doctor

import (
	"context"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/util/display"
)

// checkBrokenGPUs names the pods that hold a GPU which is unhealthy or missing.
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

	broken := map[string][]string{}
	err := c.eachSlice(ctx, c.Driver, suspects, func(node string, slice *resourceapi.ResourceSlice) {
		for _, device := range slice.Spec.Devices {
			if slices.ContainsFunc(device.Taints, isBroken) {
				broken[node] = append(broken[node], deviceset.GPUOf(device.Name))
			}
		}
	})

	// The warnings are kept by node, so the order of the nodes does not show.
	for node, gpus := range broken {
		slices.Sort(gpus)
		for _, gpu := range slices.Compact(gpus) {
			claims, _ := c.allClaims(ctx) // checkPods returns that error.
			if pods := podsOn(claims, node, func(other string) bool { return other == gpu }); len(pods) > 0 {
				found.warnOfNode(node, "These pods hold the broken GPU "+gpu+", or a part of it: "+display.Some(pods, 10))
			}
		}
	}
	return found, err
}
