// Package nodelabels describes a node's GPUs with the labels of NVIDIA's GPU Feature Discovery
// (GFD), so that existing node selectors keep working without it.
//
// It is pure, and knows neither the API server nor which labels a Node has.
package nodelabels

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// Products is the number of different GPU products, on nodes that have more than one.
const Products = "apportion.dev/gpu-products"

var followsPolicy = regexp.MustCompile(`^nvidia\.com/(mig-[0-9].+|mig\.strategy|mps\.capable|gpu\.(product|count|memory|replicas|sharing-strategy|multiprocessors|slices\..+|engines\..+))$`)

// FollowsPolicy says whether a label may change with a node's replicas or its MIG strategy.
func FollowsPolicy(key string) bool { return followsPolicy.MatchString(key) }

// Options are an administrator's choices.
type Options struct {
	// Shared appends "-SHARED" to all product names, not only to those of replicas that are not renamed.
	Shared bool
}

// Of returns the labels of a node, given the model of its devices. A node without GPUs has none.
// last are the labels from before, whose values are kept for anything that cannot be read now.
func Of(node inventory.Node, model *devicemodel.Model, last map[string]string, o Options) map[string]string {
	byProduct := map[string][]inventory.GPU{}
	for _, gpu := range node.GPUs {
		if !slices.ContainsFunc(model.Skipped, func(s devicemodel.Skipped) bool { return s.ByPolicy && s.UUID == gpu.UUID }) {
			byProduct[gpu.ProductName] = append(byProduct[gpu.ProductName], gpu)
		}
	}
	if !inventory.DriverUsable(node) || (byProduct[""] != nil && len(last) > 0) {
		return maps.Clone(last)
	}
	delete(byProduct, "")
	if len(byProduct) == 0 {
		return nil
	}
	// Among equally frequent products, the first by name.
	product := slices.MaxFunc(slices.Sorted(maps.Keys(byProduct)), func(a, b string) int { return cmp.Compare(len(byProduct[a]), len(byProduct[b])) })
	l := labeler{options: o, labels: map[string]string{}, last: last}
	if len(byProduct) > 1 {
		l.labels[Products] = fmt.Sprint(len(byProduct))
	}
	l.machine(node)
	// NVIDIA's MPS daemon selects nodes by this, but only among those on which its device plugin may run.
	l.set("mps.capable", slices.ContainsFunc(model.Devices, func(d devicemodel.Device) bool { return d.Strategy == devicemodel.StrategyMPS }))
	l.gpus(byProduct[product], model)
	l.partitions(node, model)
	return l.labels
}

type labeler struct {
	options      Options
	labels, last map[string]string
}

// set sets a label in NVIDIA's domain. For an empty value the last one stays.
func (l labeler) set(name string, value any) {
	key := "nvidia.com/" + name
	if text := cmp.Or(labelValue(fmt.Sprint(value)), l.last[key]); text != "" {
		l.labels[key] = text
	}
}

var notInLabels = regexp.MustCompile(`[^A-Za-z0-9_. -]`)

// labelValue drops what a label's value cannot have, and joins words with dashes.
func labelValue(text string) string {
	text = strings.Join(strings.Fields(notInLabels.ReplaceAllString(text, "")), "-")
	return strings.Trim(text[:min(len(text), validation.LabelValueMaxLength)], "-_.")
}

// version sets one label for each number of a version, as the driver writes it.
func (l labeler) version(prefix string, v inventory.Version, parts ...string) {
	numbers := strings.Split(v.Raw, ".")
	for i, part := range parts {
		if v.Raw == "" {
			l.set(prefix+"."+part, "")
		} else if i < len(numbers) {
			l.set(prefix+"."+part, numbers[i])
		}
	}
}

func (l labeler) machine(node inventory.Node) {
	l.set("gpu.present", true)
	l.set("gpu.machine", cmp.Or(node.Machine, "unknown"))
	l.set("cuda.driver-version.full", node.DriverVersion.Raw)
	l.version("cuda.driver-version", node.DriverVersion, "major", "minor", "revision")
	l.version("cuda.driver", node.DriverVersion, "major", "minor", "rev")
	l.set("cuda.runtime-version.full", node.CUDADriverVersion.Raw)
	l.version("cuda.runtime-version", node.CUDADriverVersion, "major", "minor")
	l.version("cuda.runtime", node.CUDADriverVersion, "major", "minor")
	capable := ""
	for _, gpu := range node.GPUs {
		if gpu.MIG.Capable != nil && capable != "true" {
			capable = fmt.Sprint(*gpu.MIG.Capable)
		}
	}
	l.set("mig.capable", capable)
	l.set("vgpu.present", slices.ContainsFunc(node.GPUs, func(gpu inventory.GPU) bool { return gpu.VGPU }))
}

// resource sets what GFD says about each resource of the device plugin, given one of its devices.
func (l labeler) resource(name, product string, count int, d devicemodel.Device) {
	if l.options.Shared || d.Replicas > 0 && !strings.HasSuffix(d.ExtendedResource, devicemodel.SharedSuffix) {
		product += "-SHARED"
	}
	l.set(name+".product", product)
	l.set(name+".count", count)
	l.set(name+".replicas", max(1, d.Replicas))
	l.set(name+".sharing-strategy", cmp.Or(d.Strategy, "none"))
}

// modes are by PCI class: a VGA controller and a 3D controller.
var modes = map[string]string{"0x030000": "graphics", "0x030200": "compute"}

// gpus describes GPUs of one product.
func (l labeler) gpus(gpus []inventory.GPU, model *devicemodel.Model) {
	var whole devicemodel.Device
	for _, gpu := range gpus {
		if d, offered := model.GPU(gpu.UUID); offered {
			whole = d
			break
		}
	}
	gpu := gpus[0]
	l.resource("gpu", gpu.ProductName, len(gpus), whole)
	memory := ""
	if gpu.MemoryBytes != nil {
		memory = fmt.Sprint(*gpu.MemoryBytes >> 20)
	}
	l.set("gpu.memory", memory)
	family := strings.ToLower(gpu.Architecture)
	if family == "ada" {
		family = "ada-lovelace"
	}
	l.set("gpu.family", family)
	l.version("gpu.compute", gpu.CUDAComputeCapability, "major", "minor")
	l.set("gpu.mode", cmp.Or(modes[gpu.PCIClass], "unknown"))
	clique := ""
	for _, gpu := range gpus {
		own := gpu.Condition.FabricClique
		if clique = cmp.Or(clique, own); own != "" && own != clique {
			return // The node is not in one clique.
		}
	}
	l.set("gpu.clique", clique)
}
