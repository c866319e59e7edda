package preflight

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/internal/protocol/gpurequest"
	"apportion.dev/apportion/pkg/fleet/internal/schedulercost"
	"apportion.dev/apportion/pkg/gpu/products"
)

// partitionsOfGPU is what an H100 offers. Other products have about as many.
const partitionsOfGPU = 25

// schedulerCost goes by what the installed driver publishes, or else by what the chart's defaults would.
func (c *cluster) schedulerCost() []Finding {
	nodes := c.published.Nodes()
	if len(nodes) == 0 || !c.installed && c.options.DriverName == nvidiaDriver {
		nodes = c.toBePublished()
	}
	advice, costly := schedulercost.Advise(c.Version.GitVersion, nodes, c.profileAdvice(), c.sharing())
	if !costly {
		return nil
	}
	for i, name := range advice.Nodes {
		advice.Nodes[i] = "Node " + name
	}
	return found(Warning, advice.Nodes, advice.Cost, advice.Remedy)
}

// sharing counts replicas that are only offered as used, because an administrator has asked for them.
func (c *cluster) sharing() schedulercost.Sharing {
	wantsShare := func(pod corev1.Pod) bool {
		return wantsFraction(&pod) || slices.ContainsFunc(pod.Spec.Containers, func(container corev1.Container) bool {
			return slices.ContainsFunc(slices.Collect(maps.Keys(container.Resources.Limits)), gpurequest.IsSize)
		})
	}

	switch {
	case c.claimsShares, slices.ContainsFunc(c.Pods, wantsShare), slices.ContainsFunc(c.gpuNodes, c.hasReplicas),
		slices.ContainsFunc(c.published.Nodes(), func(n schedulercost.Node) bool { return n.Replicas }):
		return schedulercost.SharingUsed
	case c.Unread[Pods] != "", c.Unread[ResourceClaims] != "":
		return schedulercost.SharingUnknown
	}
	return schedulercost.SharingUnused
}

// asksForShare errs toward true: it does not look at the class, and a pending claim counts too.
func asksForShare(request resourceapi.DeviceRequest) bool {
	return slices.ContainsFunc(gpurequest.Choices(request), func(choice resourceapi.DeviceSubRequest) bool {
		return choice.Capacity != nil && len(choice.Capacity.Requests) > 0
	})
}

// toBePublished estimates from labels what the GPU nodes would publish while they are idle.
func (c *cluster) toBePublished() []schedulercost.Node {
	partitions, models := c.gate(gatePartitions).Enabled && !before(c.release(), gatesOn), partitionedModels()
	shares := c.gate(gateShares).Enabled
	var nodes []schedulercost.Node
	for _, node := range c.gpuNodes {
		replicas := labeledReplicas(node, gpuResource)
		gpus := cmp.Or(numberLabel(node, "nvidia.com/gpu.count"), allocatable(node, gpuResource)/max(replicas, 1))
		n := schedulercost.Node{Name: node.Name, GPUs: int(gpus), Shareable: shares}
		// A GPU with replicas stays whole.
		if partitions && replicas == 0 && partitionsOnDemand(node, models) {
			n.Partitions, n.PartitionsFirst = n.GPUs*partitionsOfGPU, true
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// model is the start of a product's name, up to its number: "h100", "rtx-pro-6000".
var model = regexp.MustCompile(`^[a-z-]*[0-9]+`)

// partitionedModels are those that offer partitions whatever their MIG mode.
func partitionedModels() []string {
	var models []string
	for _, p := range products.All() {
		if p.MIG != nil && !p.MIG.ModeNeedsReset {
			models = append(models, model.FindString(p.Name))
		}
	}
	return models
}

// partitionsOnDemand reads the labels of GPU Feature Discovery, or else the GPU's name in those of the
// cloud or of Karpenter.
func partitionsOnDemand(node *corev1.Node, models []string) bool {
	l := node.Labels
	product := l["nvidia.com/gpu.product"]
	isPartition := func(name corev1.ResourceName) bool { return strings.HasPrefix(string(name), migPrefix) }
	if l["nvidia.com/vgpu.present"] == "true" || l[gkePartitionLabel] != "" || strings.Contains(product, "-MIG-") || slices.ContainsFunc(advertised(node), isPartition) {
		return false // The partitions exist already.
	}
	if capable, family := l["nvidia.com/mig.capable"], l["nvidia.com/gpu.family"]; capable != "" && family != "" {
		return capable == "true" && family != "ampere"
	}
	name := "-" + strings.ToLower(cmp.Or(product, l[cloudGPULabel(l)], l["karpenter.k8s.aws/instance-gpu-name"])) + "-"
	return slices.ContainsFunc(models, func(model string) bool { return strings.Contains(name, "-"+model+"-") })
}
