package plantest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nodelabels"
	"apportion.dev/apportion/pkg/gpu/products"
	"apportion.dev/apportion/pkg/plan/catalog"
)

// Some products, by their names in package products.
const (
	// H100 has 80 GB, and is whole, shared or partitioned.
	H100 = "h100-sxm5-80gb"
	// A30 has 24 GB, and is partitioned only with [Node.MIGMode], and then never whole.
	A30 = "a30"
	// L4 has 24 GB and no partitions.
	L4 = "l4"
)

// Node describes a node. The device of its GPU number i is named gpu-0000000i.
type Node struct {
	Name string
	// Product is [H100] if empty.
	Product string
	GPUs    int
	// MIGMode puts the GPUs into MIG mode.
	MIGMode bool
	// DriverVersion is that of the NVIDIA driver; a recent one if empty.
	DriverVersion string
	// Policy is the node driver's.
	Policy devicemodel.Policy
	// CPU and Memory are allocatable: 64 and 512Gi if empty.
	CPU, Memory string
	Labels      map[string]string
	Taints      []corev1.Taint
	// Edit changes the object before it is added; it may be nil.
	Edit func(*corev1.Node)
}

type node struct {
	object *corev1.Node
	facts  inventory.Node
	policy devicemodel.Policy
	model  *devicemodel.Model
	// answers has what kube-scheduler's allocator said, by question. A brute force repeats many.
	answers map[string][]resourceapi.AllocationResult
}

func newNode(object *corev1.Node, facts inventory.Node, policy devicemodel.Policy) *node {
	policy = policy.ForDriver(Driver)
	return &node{object: object, facts: facts, policy: policy, model: devicemodel.Build(facts, policy), answers: map[string][]resourceapi.AllocationResult{}}
}

// AddNode adds a node that is ready.
func (c *Cluster) AddNode(spec Node) *corev1.Node {
	c.t.Helper()
	product, err := products.Lookup(cmp.Or(spec.Product, H100))
	if err != nil {
		c.t.Fatal(err)
	}
	facts := catalog.Node(catalog.InstanceType{Product: product, GPUs: spec.GPUs})
	facts.DriverVersion, facts.CUDADriverVersion = inventory.ParseVersion(cmp.Or(spec.DriverVersion, "615.12.01")), inventory.ParseVersion("13.4")
	for i := range facts.GPUs {
		gpu := &facts.GPUs[i]
		gpu.UUID = fmt.Sprintf("GPU-%08x-0000-0000-0000-%012x", i, len(c.nodes))
		if spec.MIGMode {
			gpu.MIG.Enabled, gpu.MIG.Pending = new(true), new(true)
		}
	}
	n := newNode(nodeObject(spec), facts, spec.Policy)
	maps.Copy(n.object.Labels, nodelabels.Planned(facts, n.model, nodelabels.Options{}))
	if spec.Edit != nil {
		spec.Edit(n.object)
	}
	c.nodes = append(c.nodes, n)
	return n.object
}

func nodeObject(spec Node) *corev1.Node {
	allocatable := corev1.ResourceList{
		corev1.ResourceCPU:    resource.MustParse(cmp.Or(spec.CPU, "64")),
		corev1.ResourceMemory: resource.MustParse(cmp.Or(spec.Memory, "512Gi")),
		corev1.ResourcePods:   resource.MustParse("110"),
	}
	object := &corev1.Node{
		TypeMeta: typeMeta("v1", "Node"), ObjectMeta: objectMeta("node", "", spec.Name), Spec: corev1.NodeSpec{Taints: spec.Taints},
		Status: corev1.NodeStatus{
			Capacity: allocatable.DeepCopy(), Allocatable: allocatable, NodeInfo: corev1.NodeSystemInfo{KubeletVersion: "v1.37.2"},
			Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
		},
	}
	object.Labels = map[string]string{corev1.LabelHostname: spec.Name}
	maps.Copy(object.Labels, spec.Labels)
	return object
}

func (c *Cluster) node(name string) *node {
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.object.Name == name })
	if i < 0 {
		c.t.Fatalf("there is no node %q", name)
	}
	return c.nodes[i]
}

// Model returns all devices of a node, published or not.
func (c *Cluster) Model(nodeName string) *devicemodel.Model { return c.node(nodeName).model }

// SetPolicy changes the policy of a node's driver. Partitions that are held stay published while they are.
func (c *Cluster) SetPolicy(nodeName string, policy devicemodel.Policy) {
	n := c.node(nodeName)
	c.nodes[slices.Index(c.nodes, n)] = newNode(n.object, n.facts, policy)
}

// GPUOf returns the number of the GPU that a device is, or is on.
func GPUOf(device string) int {
	var gpu int
	if _, err := fmt.Sscanf(device, "gpu-%8x", &gpu); err != nil {
		return -1
	}
	return gpu
}

// modelWith returns the node's model while claims hold some devices.
func (n *node) modelWith(results []resourceapi.DeviceRequestAllocationResult) *devicemodel.Model {
	policy := n.policy
	policy.Held = map[inventory.Partition]int{}
	for i, result := range results {
		_, offered := n.model.Device(result.Device)
		if name, err := devicemodel.Parse(result.Device); !offered && err == nil {
			policy.Held[inventory.Partition{GPU: n.facts.GPUs[GPUOf(result.Device)].UUID, Profile: name.Profile, Start: name.Start}] = i
		}
	}
	if len(policy.Held) == 0 {
		return n.model
	}
	return devicemodel.Build(n.facts, policy)
}

// results returns the devices that claims take on a node. Admin access takes none.
func (c *Cluster) results(n *node) []resourceapi.DeviceRequestAllocationResult {
	var results []resourceapi.DeviceRequestAllocationResult
	for _, claim := range c.claims {
		if claim.Status.Allocation == nil {
			continue
		}
		for _, result := range claim.Status.Allocation.Devices.Results {
			if result.Pool == n.object.Name && (result.AdminAccess == nil || !*result.AdminAccess) {
				results = append(results, result)
			}
		}
	}
	return results
}

// slices returns what a node publishes once its claims are prepared. They share memory with its model.
func (c *Cluster) slices(n *node) []*resourceapi.ResourceSlice {
	results, held := c.results(n), map[string]bool{}
	for _, result := range results {
		held[result.Device] = true
	}
	model := n.modelWith(results)
	contents := model.Annotated(model.Slices(held))
	published := make([]*resourceapi.ResourceSlice, len(contents))
	for i, content := range contents {
		published[i] = &resourceapi.ResourceSlice{
			TypeMeta: typeMeta(resourceapi.SchemeGroupVersion.String(), "ResourceSlice"),
			Name:     fmt.Sprintf("%05x-%s-%s", i, Driver, n.object.Name), Annotations: content.Annotations,
			Spec: resourceapi.ResourceSliceSpec{
				Driver: Driver, NodeName: &n.object.Name, SharedCounters: content.SharedCounters, Devices: content.Devices,
				Pool: resourceapi.ResourcePool{Name: n.object.Name, Generation: 1, ResourceSliceCount: int64(len(contents))},
			},
		}
	}
	return published
}
