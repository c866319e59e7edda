package preflight

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/convert"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

const (
	gpuResource corev1.ResourceName = devicemodel.ResourceGPU
	migPrefix                       = "nvidia.com/mig-"
	// nvidiaDriver is the name of NVIDIA's DRA driver for GPUs, and of its class.
	nvidiaDriver = "gpu.nvidia.com"
	// keepNodes is the way out of most migration blockers.
	keepNodes = fleet.LabelMigrate + "=false"
)

// cluster is a snapshot with what several checks derive from it.
type cluster struct {
	Snapshot
	options  Options
	platform platform
	nodes    map[string]*corev1.Node
	gpuNodes []*corev1.Node
	// moving and kept are the nodes on which a device plugin offers GPUs: those that a migration
	// moves, and those that are labeled to stay.
	moving, kept []*corev1.Node
	// offers are those of this driver, by node.
	offers  map[string][]Offer
	plugins []*appsv1.DaemonSet
	// installed is true if the chart's class for GPUs exists.
	installed bool

	converted convert.Result
	// convertedFrom are the objects that were converted, and unconverted those that could not be.
	convertedFrom, unconverted []string
}

func newCluster(s Snapshot, o Options) *cluster {
	c := &cluster{Snapshot: s, options: o, nodes: map[string]*corev1.Node{}, offers: map[string][]Offer{}, plugins: devicePlugins(s.DaemonSets)}
	c.installed = slices.ContainsFunc(s.Classes, func(class resourceapi.DeviceClass) bool {
		return class.Name == o.DriverName && (o.DriverName != nvidiaDriver || fromChart(&class))
	})
	published := map[string]bool{}
	for _, pool := range s.Pools {
		published[pool.Node] = published[pool.Node] || len(pool.Offers) > 0
		if c.installed && pool.Driver == o.DriverName {
			c.offers[pool.Node] = pool.Offers
		}
	}
	c.Nodes = slices.Clone(s.Nodes)
	for i := range c.Nodes {
		node := &c.Nodes[i]
		// While a device plugin restarts, the kubelet keeps its devices in the capacity alone.
		if c.awaitsDevicePlugin(node) {
			node.Status.Allocatable = node.Status.Capacity
		}
		c.nodes[node.Name] = node
		switch {
		case len(advertised(node)) == 0:
		case isKept(node):
			c.kept = append(c.kept, node)
		default:
			c.moving = append(c.moving, node)
		}
		if published[node.Name] || hasGPU(node) || len(c.unservedResources(node)) > 0 {
			c.gpuNodes = append(c.gpuNodes, node)
		}
	}
	c.platform = c.detectPlatform()
	if !o.BlockersOnly {
		c.convert()
	}
	return c
}

func fromChart(class *resourceapi.DeviceClass) bool {
	return strings.HasPrefix(class.Labels["helm.sh/chart"], "apportion-")
}

// partitionResource is the device plugin's resource for a MIG profile.
func partitionResource(profile string) corev1.ResourceName {
	return corev1.ResourceName(migPrefix + strings.ReplaceAll(profile, "+", "."))
}

// gpuResources returns the names of the device plugin's resources of which a list has any, sorted.
func gpuResources(list corev1.ResourceList) []corev1.ResourceName {
	var names []corev1.ResourceName
	for name, amount := range list {
		if gpurequest.IsCount(name) && amount.Sign() > 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// advertised are the resources that a device plugin offers on a node.
func advertised(node *corev1.Node) []corev1.ResourceName {
	return gpuResources(node.Status.Allocatable)
}

// gpuLikeResource matches the names that device plugins for sharing give NVIDIA's GPUs.
var gpuLikeResource = regexp.MustCompile(`^(nvidia\.com|volcano\.sh|aliyun\.com)/v?gpu`)

func isGPULike(name corev1.ResourceName) bool { return gpuLikeResource.MatchString(string(name)) }

// unservedResources are a node's resources for NVIDIA GPUs that Apportion never serves, sorted.
func (c *cluster) unservedResources(node *corev1.Node) []string {
	// HAMi's resourceName can be in any domain.
	renamedByHAMi := len(advertised(node)) == 0 && c.runsHAMi(node)
	// NVIDIA's network cards have the same domain, so an unknown name counts only where a device plugin seems to offer no GPU.
	renamedByModel := len(advertised(node)) == 0 && hasGPU(node) && slices.ContainsFunc(c.plugins, func(set *appsv1.DaemonSet) bool { return runsOn(set)(node) })

	var names []string
	for name, amount := range node.Status.Allocatable {
		ofGPUs := isGPULike(name) || (renamedByHAMi && strings.Contains(string(name), "gpu")) || (renamedByModel && strings.HasPrefix(string(name), "nvidia.com/"))
		if ofGPUs && amount.Sign() > 0 && !gpurequest.IsCount(name) && !gpurequest.IsSize(name) {
			names = append(names, string(name))
		}
	}
	slices.Sort(names)
	return names
}

func allocatable(node *corev1.Node, name corev1.ResourceName) int64 {
	amount := node.Status.Allocatable[name]
	return amount.Value()
}

func isKept(node *corev1.Node) bool { return node.Labels[fleet.LabelMigrate] == "false" }

func isMoving(node *corev1.Node) bool {
	return node != nil && !isKept(node) && len(advertised(node)) > 0
}

func hasGPU(node *corev1.Node) bool {
	return len(advertised(node)) > 0 || cloudGPULabel(node.Labels) != "" ||
		node.Labels["nvidia.com/gpu.present"] == "true" || node.Labels["feature.node.kubernetes.io/pci-10de.present"] == "true"
}

// movingResources are the resources of all nodes that a migration moves, sorted.
func (c *cluster) movingResources() []corev1.ResourceName {
	all := map[corev1.ResourceName]bool{}
	for _, node := range c.moving {
		for _, name := range advertised(node) {
			all[name] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// blocksMigration is the severity of what breaks nodes without a device plugin. If there is no node
// to move, nothing that works today stops working.
func (c *cluster) blocksMigration() Severity {
	if len(c.moving) == 0 {
		return Warning
	}
	return MigrationBlocker
}

// largestRequests is the most that one container of a pod asks for, of each of the device plugin's
// resources. An extended resource always has a limit.
func largestRequests(pod *corev1.Pod) corev1.ResourceList {
	largest := corev1.ResourceList{}
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			limits := containers[i].Resources.Limits
			for _, name := range gpuResources(limits) {
				if amount := limits[name]; amount.Cmp(largest[name]) > 0 {
					largest[name] = amount
				}
			}
		}
	}
	return largest
}

// affectedPods are the pods that ask for a resource of the device plugin and would have to get it
// from DRA: those on nodes that move, and those that wait while no node keeps the device plugin.
func (c *cluster) affectedPods() []*corev1.Pod {
	var pods []*corev1.Pod
	for i := range c.Pods {
		pod := &c.Pods[i]
		if len(largestRequests(pod)) > 0 && (isMoving(c.nodes[pod.Spec.NodeName]) || pod.Spec.NodeName == "" && len(c.kept) == 0) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// ref is how a finding names an object.
func ref(kind string, object metav1.Object) string {
	if object.GetNamespace() == "" {
		return kind + " " + object.GetName()
	}
	return fmt.Sprintf("%s %s/%s", kind, object.GetNamespace(), object.GetName())
}

// refs names the objects for which a condition holds.
func refs[T metav1.Object](kind string, objects []T, holds func(T) bool) []string {
	var names []string
	for _, object := range objects {
		if holds(object) {
			names = append(names, ref(kind, object))
		}
	}
	return names
}
