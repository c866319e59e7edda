package simulate

import (
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/allocator/gate"
)

// StartupTime is how long a new node is trusted to publish the devices of its instance type. An
// older one that lacks some has lost them, or runs no driver.
const StartupTime = 15 * time.Minute

// SlicesPendingTaint keeps pods from a new node until its devices are published.
const SlicesPendingTaint = "apportion.dev/slices-pending"

// startupTaints go away by themselves while a node starts.
var startupTaints = []string{SlicesPendingTaint, corev1.TaintNodeNotReady, "node.cloudprovider.kubernetes.io/uninitialized", "karpenter.sh/unregistered"}

// startingAs is the instance type of a young node that has not published all its devices yet.
func (c *cluster) startingAs(node *corev1.Node, own, wide []*resourceapi.ResourceSlice) *InstanceType {
	if !node.CreationTimestamp.IsZero() && c.settings.Now.Sub(node.CreationTimestamp.Time) > StartupTime {
		return nil
	}
	i := slices.IndexFunc(c.in.InstanceTypes, func(it *InstanceType) bool { return it.Name == node.Labels[corev1.LabelInstanceTypeStable] })
	if i < 0 || c.settings.Starting != nil && !c.settings.Starting(node) {
		return nil
	}
	if ready, _ := gate.Ready(node, c.in.InstanceTypes[i].Templates, slices.Concat(own, wide), nil); ready {
		return nil
	}
	return c.in.InstanceTypes[i]
}

// start lets templates stand for a node's devices, and returns the slices of its other drivers.
func (c *cluster) start(t *target, it *InstanceType, own []*resourceapi.ResourceSlice) (others []*resourceapi.ResourceSlice) {
	t.starting = []*allocator.InstanceType{{Name: it.Name, Templates: c.hardwareWith(it.Templates).templates}}
	t.node, t.startingType = t.node.DeepCopy(), it
	addComingLabels(t.node, it)
	t.node.Spec.Taints = slices.DeleteFunc(t.node.Spec.Taints, func(taint corev1.Taint) bool { return slices.Contains(startupTaints, taint.Key) })
	if len(t.volumeLimits) == 0 {
		t.volumeLimits = it.VolumeLimits
	}
	for _, slice := range own {
		if slices.ContainsFunc(it.Templates, func(template allocator.Template) bool { return template.Driver == slice.Spec.Driver }) {
			c.starting = append(c.starting, slice)
		} else {
			others = append(others, slice)
		}
	}
	return others
}

// promises says whether a device is one of the templates of a starting node.
func (t *target) promises(device schedulerapi.DeviceID) bool {
	return t.starting != nil && slices.ContainsFunc(t.starting[0].Templates, func(template allocator.Template) bool {
		return template.Driver == device.Driver.String()
	})
}

// readHeldOfStarting records what claims hold on starting nodes. Their devices have other names
// than the templates', so it takes the allocator's word for which is which.
func (c *cluster) readHeldOfStarting() {
	for _, t := range c.nodes {
		t.held = append(t.held, heldOf(c.empty.alloc.HeldByClaims(allocator.Target{Node: t.node, InstanceTypes: t.starting}))...)
	}
}

// driverLabels is the prefix of the labels that the driver writes on a node when it has read the GPUs.
const driverLabels = "nvidia.com/"

// addComingLabels gives a starting node the labels that the driver and Karpenter will write.
func addComingLabels(node *corev1.Node, it *InstanceType) {
	coming := map[string]string{}
	for key, values := range it.Labels {
		if len(values) == 1 && strings.HasPrefix(key, driverLabels) {
			coming[key] = values[0]
		}
	}
	if node.Labels["karpenter.sh/nodepool"] != "" {
		coming["karpenter.sh/registered"], coming["karpenter.sh/initialized"] = "true", "true"
	}
	maps.Copy(coming, node.Labels)
	node.Labels = coming
}

// labelsToCome returns those of the keys that a starting node may yet get, with a value that is not known.
func (t *target) labelsToCome(keys []daemonKey) map[string]bool {
	if t.startingType == nil {
		return nil
	}
	unknown := map[string]bool{}
	for _, k := range keys {
		_, has := t.node.Labels[k.key]
		unknown[k.key] = !has && strings.HasPrefix(k.key, driverLabels) && t.startingType.leavesUnknown(k.key)
	}
	return unknown
}
