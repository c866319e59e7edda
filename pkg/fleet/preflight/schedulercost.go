package preflight

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/fleet/schedulercost"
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
	advice, costly := schedulercost.Advise(c.Version.GitVersion, nodes, c.use())
	if !costly {
		return nil
	}
	for i, name := range advice.Nodes {
		advice.Nodes[i] = "Node " + name
	}
	return found(Warning, advice.Nodes, advice.Cost, advice.Remedy)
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
		n.Counters = partitions && replicas == 0 && (node.Labels["nvidia.com/mig.capable"] == "true" || hasModel(node, []string{"a100", "a30"}))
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
	if l["nvidia.com/vgpu.present"] == "true" || l[gkePartitionLabel] != "" || strings.Contains(product, "-MIG-") || advertisesPartitions(node) {
		return false // The partitions exist already.
	}
	if capable, family := l["nvidia.com/mig.capable"], l["nvidia.com/gpu.family"]; capable != "" && family != "" {
		return capable == "true" && family != "ampere"
	}
	return hasModel(node, models)
}

func advertisesPartitions(node *corev1.Node) bool {
	return slices.ContainsFunc(advertised(node), func(name corev1.ResourceName) bool { return strings.HasPrefix(string(name), migPrefix) })
}

func hasModel(node *corev1.Node, models []string) bool {
	l := node.Labels
	name := "-" + strings.ToLower(cmp.Or(l["nvidia.com/gpu.product"], l[cloudGPULabel(l)], l["karpenter.k8s.aws/instance-gpu-name"])) + "-"
	return slices.ContainsFunc(models, func(model string) bool { return strings.Contains(name, "-"+model+"-") })
}
