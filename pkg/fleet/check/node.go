package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/protocol/nodeproblem"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// The labels and containers of the chart's pods.
const (
	labelComponent = "app.kubernetes.io/component"
	labelInstance  = "app.kubernetes.io/instance"
	daemonSelector = labelComponent + " in (kubelet-plugin,exporter)"

	pluginContainer   = "plugin"
	mpsContainer      = "mps"
	exporterContainer = "exporter"
)

// node is what the API server knows about a GPU node.
type node struct {
	name   string
	status fleet.GPUNodeStatus
	// plugin and exporter are nil if the node has no such pod.
	plugin, exporter *corev1.Pod
	driver           string
	devices          []device
	// vfio are the devices for virtual machines, and channels that of a node in an NVLink clique.
	vfio, channels []device
	// lateObstacle is an obstacle that has appeared since the rest was read.
	lateObstacle string
}

// newNode takes the node's pods that daemonSelector selects, and the node's slices of all drivers.
func newNode(gpuNode fleet.GPUNode, pods []corev1.Pod, published []resourceapi.ResourceSlice) *node {
	n := &node{name: gpuNode.Name, status: gpuNode.Status, plugin: daemon(pods, pluginContainer)}
	if n.plugin == nil {
		return n
	}
	n.driver = argument(container(n.plugin.Spec.Containers, pluginContainer), "--driver-name")
	n.exporter = daemon(slices.DeleteFunc(slices.Clone(pods), func(pod corev1.Pod) bool {
		return pod.Namespace != n.plugin.Namespace || pod.Labels[labelInstance] != n.plugin.Labels[labelInstance]
	}), exporterContainer)
	var generation int64
	for _, slice := range published {
		if all := slice.Spec.Devices; slice.Spec.Driver == computedomain.Driver && len(all) == 1 && (device{Device: all[0]}).text(computedomain.AttributeClique) != "" {
			n.channels = []device{{Device: all[0]}}
		}
		if slice.Spec.Driver != n.driver || slice.Spec.Pool.Generation < generation {
			continue
		}
		if slice.Spec.Pool.Generation > generation {
			generation, n.devices, n.vfio = slice.Spec.Pool.Generation, nil, nil
		}
		for _, d := range slice.Spec.Devices {
			if name, err := devicemodel.Parse(d.Name); err == nil && name.VFIO {
				n.vfio = append(n.vfio, device{Device: d, name: name})
			} else if err == nil {
				n.devices = append(n.devices, device{Device: d, name: name})
			}
		}
	}
	return n
}

// daemon finds the chart's pod with a container; during an update, one that is ready. Anybody can
// copy its labels, and so have the check run their image, but only those who are root on the node
// anyway can have a privileged container.
func daemon(pods []corev1.Pod, name string) (found *corev1.Pod) {
	for i := range pods {
		c := container(pods[i].Spec.Containers, name)
		if argument(c, "--driver-name") == "" || c.SecurityContext == nil || !ptr.Deref(c.SecurityContext.Privileged, false) {
			continue
		}
		if !ready(found) {
			found = &pods[i]
		}
	}
	return found
}

func ready(pod *corev1.Pod) bool {
	return pod != nil && pod.DeletionTimestamp == nil && podstatus.Ready(pod)
}

// container is nil if there is none of that name.
func container(containers []corev1.Container, name string) *corev1.Container {
	if i := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == name }); i >= 0 {
		return &containers[i]
	}
	return nil
}

// argument is the value of a flag that is written FLAG=VALUE; empty without the flag or the container.
func argument(c *corev1.Container, flag string) string {
	if c == nil {
		return ""
	}
	for _, arg := range c.Args {
		if value, ok := strings.CutPrefix(arg, flag+"="); ok {
			return value
		}
	}
	return ""
}

// logs is the command that shows the log of a container.
func logs(pod *corev1.Pod, container string) string {
	return fmt.Sprintf("kubectl logs -n %s %s -c %s", pod.Namespace, pod.Name, container)
}

func (n *node) doctor() string { return fmt.Sprintf(`run "apportion doctor %s"`, n.name) }

// obstacle says why no claim can get any device of the node, even if none is in use. It is empty
// if one can, or if the node has nothing to offer and nothing is wrong with that.
func (n *node) obstacle() string {
	switch {
	case n.lateObstacle != "":
		return n.lateObstacle
	case hasNoGPUs(n.status):
		return ""
	case n.plugin == nil:
		return "the plugin has no pod on the node"
	case n.status.Stage != fleet.StageUnknown && slices.ContainsFunc(n.devices, device.usable):
		return ""
	}
	if problem := cmp.Or(prepareProblem(n.status), n.status.Problem()); problem != nil {
		return problem.Reason + ": " + problem.Message
	}
	if len(n.devices) > 0 {
		return "all devices are tainted, the first with " + n.devices[0].taint()
	}
	return ""
}

func (n *node) obstructed() Row {
	row := failed(n.doctor(), "no claim can get a GPU: %s", n.obstacle())
	row.Node = n.name
	return row
}

func hasNoGPUs(s fleet.GPUNodeStatus) bool {
	hardware := meta.FindStatusCondition(s.Conditions, fleet.StageHardware)
	return hardware != nil && hardware.Reason == string(fleet.NoGPUs)
}

// prepareProblem is the condition in which the plugin says that it could prepare no claim, or nil.
func prepareProblem(s fleet.GPUNodeStatus) *metav1.Condition {
	probe := meta.FindStatusCondition(s.Conditions, fleet.StageProbe)
	if probe == nil {
		return nil
	}
	if problem, _ := nodeproblem.Of(fleet.Reason(probe.Reason)); !problem.StopsPods || problem.Withholds != nodeproblem.Node {
		return nil
	}
	return probe
}

// device is a published GPU or partition.
type device struct {
	resourceapi.Device
	name devicemodel.Name
}

func (d device) text(attribute resourceapi.QualifiedName) string {
	return ptr.Deref(d.Attributes[attribute].StringValue, "")
}

func (d device) amount(capacity resourceapi.QualifiedName) int64 {
	value := d.Capacity[capacity].Value
	return value.Value()
}

func (d device) memory() uint64  { return uint64(d.amount(devicemodel.CapacityMemory)) }
func (d device) product() string { return d.text(devicemodel.AttributeProductName) }
func (d device) whole() bool     { return !d.name.IsPartition() }
func (d device) shareable() bool { return ptr.Deref(d.AllowMultipleAllocations, false) }
func (d device) usable() bool    { return d.taint() == "" }

// onDemand is true for a partition that is created for its claim, and so has no UUID yet.
func (d device) onDemand() bool { return !d.whole() && d.text(devicemodel.AttributeUUID) == "" }

func (d device) gpuUUID() string {
	return cmp.Or(d.text(devicemodel.AttributeParentUUID), d.text(devicemodel.AttributeUUID))
}

// taint is the first that keeps claims away, empty if there is none.
func (d device) taint() string {
	for _, t := range d.Taints {
		if t.Effect == resourceapi.DeviceTaintEffectNoSchedule || t.Effect == resourceapi.DeviceTaintEffectNoExecute {
			return strings.TrimSuffix(t.Key+"="+t.Value, "=")
		}
	}
	return ""
}
