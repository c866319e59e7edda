package snapshot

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
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
)

// StartupTime is how long a new node is trusted to publish the devices of its instance type. An
// older one that lacks some has lost them, or runs no driver.
const StartupTime = 15 * time.Minute

// SlicesPendingTaint keeps pods from a new node until its devices are published.
const SlicesPendingTaint = "apportion.dev/slices-pending"

// startupTaints go away by themselves while a node starts.
var startupTaints = []string{SlicesPendingTaint, corev1.TaintNodeNotReady, "node.cloudprovider.kubernetes.io/uninitialized", "karpenter.sh/unregistered"}

// startingAs is the instance type of a young node that has not published all its devices yet.
func (s *Snapshot) startingAs(node *corev1.Node, own, wide []*resourceapi.ResourceSlice) *model.InstanceType {
	if !node.CreationTimestamp.IsZero() && s.Settings.Now.Sub(node.CreationTimestamp.Time) > StartupTime {
		return nil
	}
	i := slices.IndexFunc(s.Input.InstanceTypes, func(it *model.InstanceType) bool { return it.Name == node.Labels[corev1.LabelInstanceTypeStable] })
	if i < 0 || s.Settings.Starting != nil && !s.Settings.Starting(node) {
		return nil
	}
	if ready, _ := gate.Ready(node, s.Input.InstanceTypes[i].Templates, slices.Concat(own, wide), nil); ready {
		return nil
	}
	return s.Input.InstanceTypes[i]
}

// start lets templates stand for a node's devices, and returns the slices of its other drivers.
func (s *Snapshot) start(t *NodeInfo, it *model.InstanceType, own []*resourceapi.ResourceSlice) (others []*resourceapi.ResourceSlice) {
	t.Starting = []*allocator.InstanceType{{Name: it.Name, Templates: s.HardwareWith(it.Templates).Templates}}
	t.Node, t.startingType = t.Node.DeepCopy(), it
	addComingLabels(t.Node, it)
	t.Node.Spec.Taints = slices.DeleteFunc(t.Node.Spec.Taints, func(taint corev1.Taint) bool { return slices.Contains(startupTaints, taint.Key) })
	if len(t.volumeLimits) == 0 {
		t.volumeLimits = it.VolumeLimits
	}
	for _, slice := range own {
		if slices.ContainsFunc(it.Templates, func(template allocator.Template) bool { return template.Driver == slice.Spec.Driver }) {
			s.starting = append(s.starting, slice)
		} else {
			others = append(others, slice)
		}
	}
	return others
}

// promises says whether a device is one of the templates of a starting node.
func (t *NodeInfo) promises(device schedulerapi.DeviceID) bool {
	return t.Starting != nil && slices.ContainsFunc(t.Starting[0].Templates, func(template allocator.Template) bool {
		return template.Driver == device.Driver.String()
	})
}

// driverLabels is the prefix of the labels that the driver writes on a node when it has read the GPUs.
const driverLabels = "nvidia.com/"

// addComingLabels gives a starting node the labels that the driver and Karpenter will write.
func addComingLabels(node *corev1.Node, it *model.InstanceType) {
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

// labelsToCome returns those of the labels that DaemonSets select by which a starting node may yet get,
// with a value that is not known.
func (t *NodeInfo) labelsToCome(daemons []*Daemon) map[string]bool {
	if t.startingType == nil {
		return nil
	}
	unknown := map[string]bool{}
	for _, d := range daemons {
		for _, r := range RequirementsOf(SelectorsOf(d.Pod)) {
			_, has := t.Node.Labels[r.Key]
			unknown[r.Key] = !has && strings.HasPrefix(r.Key, driverLabels) && model.LeavesUnknown(t.startingType, r.Key)
		}
	}
	return unknown
}
