package nodelabels

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// partitionKind is the partitions of a node that have one profile and serve one resource.
type partitionKind struct {
	// device is one of them, and product the name of its GPU.
	device  devicemodel.Device
	product string
	profile inventory.MIGProfile
	// computeSlices are fewer than the profile's if an administrator has divided the GPU instance.
	computeSlices int
	count         int
}

// partitions describes the partitions that an administrator made, as GFD's strategy "mixed" does, and
// those that serve nvidia.com/gpu in place of the GPUs, as "single" does. Other partitions come and go
// with their claims, so they are no basis for selecting a node.
func (l labeler) partitions(node inventory.Node, model *devicemodel.Model) {
	mixed, single := map[string]partitionKind{}, map[string]partitionKind{}
	for _, gpu := range node.GPUs {
		onGPU := map[string]int{}
		for _, d := range model.DevicesOf(gpu.UUID) {
			kinds := mixed
			if strings.HasPrefix(d.ExtendedResource, devicemodel.ResourceGPU) {
				kinds = single
			} else if d.MIGDevice == "" {
				continue
			}
			i := slices.IndexFunc(gpu.MIG.Profiles, func(p inventory.MIGProfile) bool { return d.Partition != nil && p.Name == d.Partition.Profile })
			if i < 0 {
				continue
			}
			// A profile may have more placements than instances.
			p := gpu.MIG.Profiles[i]
			onGPU[p.Name]++
			if onGPU[p.Name] <= p.MaxInstances {
				kind := partitionKind{device: d, profile: p, computeSlices: p.Slices}.asPublished(gpu)
				name := strings.ReplaceAll(kind.profile.Name, "+", ".")
				kind.product = gpu.ProductName + "-MIG-" + name
				kind.count = kinds[name].count + 1
				kinds[name] = kind
			}
		}
	}
	for name, kind := range mixed {
		l.set("mig.strategy", devicemodel.MIGStrategyMixed)
		l.partition("mig-"+name, kind)
	}
	if model.MIGStrategy == devicemodel.MIGStrategySingle {
		l.set("mig.strategy", devicemodel.MIGStrategySingle)
	}
	if len(single) > 0 {
		// GFD calls a node with several profiles invalid. Here it works, and has the most frequent one.
		name := slices.MaxFunc(slices.Sorted(maps.Keys(single)), func(a, b string) int { return cmp.Compare(single[a].count, single[b].count) })
		l.partition("gpu", single[name])
	}
}

// asPublished has the name and multiprocessors of the device, if that is only a part of its GPU instance.
func (k partitionKind) asPublished(gpu inventory.GPU) partitionKind {
	for _, instance := range gpu.MIG.Instances {
		if instance.UUID == k.device.MIGDevice && instance.Part.Slices > 0 {
			multiprocessors := k.device.API.Capacity[devicemodel.CapacityMultiprocessors].Value
			k.profile.Name = ptr.Deref(k.device.API.Attributes[devicemodel.AttributeProfile].StringValue, k.profile.Name)
			k.profile.Multiprocessors = int(multiprocessors.Value())
			k.computeSlices = instance.Part.Slices
		}
	}
	return k
}

// partition describes a kind of partitions as the resource of a name.
func (l labeler) partition(resource string, kind partitionKind) {
	l.resource(resource, kind.product, kind.count, kind.device)
	p := kind.profile
	for name, value := range map[string]any{
		"memory": p.MemoryMiB, "multiprocessors": p.Multiprocessors, "slices.gi": p.Slices, "slices.ci": kind.computeSlices,
		"engines.copy": p.CopyEngines, "engines.decoder": p.Decoders, "engines.encoder": p.Encoders,
		"engines.jpeg": p.JPEGEngines, "engines.ofa": p.OFAEngines,
	} {
		l.set(resource+"."+name, value)
	}
}
