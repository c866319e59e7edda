//go:build linux && cgo

package doctor

import (
	"slices"
	"time"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/gpunode"
)

// WithoutPlugin is the status of a node whose plugin does not answer, as far as the hardware tells.
// onBus is the number of NVIDIA GPUs on its PCI bus.
func WithoutPlugin(node inventory.Node, onBus int, why error, now time.Time) fleet.GPUNodeStatus {
	// There is only one reading, so no later one confirms that NVML leaves a GPU out.
	node.LeftOut = slices.Concat(node.LeftOut, node.Unlisted)
	return gpunode.Status(gpunode.Facts{
		Node: node, Health: health.StepAll(nil, node, health.Setting{}, now), Model: devicemodel.Build(node, devicemodel.Policy{}),
		OnBus:  onBus,
		Plugin: gpunode.Problem{Reason: fleet.PluginNotRunning, Message: why.Error()},
		Slices: gpunode.Problem{Reason: fleet.NotPublished, Message: "that needs the plugin"},
		Probe:  gpunode.Problem{Reason: fleet.NotProbed, Message: "that needs the plugin"},
	})
}
