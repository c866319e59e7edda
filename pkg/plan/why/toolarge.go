package why

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	resourcehelper "k8s.io/component-helpers/resource"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/protocol/drivername"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// describeRequests says what the pod asks for, and which of that no published device could give.
func (p *partialAnswer) describeRequests(requests []resourceapi.DeviceRequest) {
	var asks []string
	for _, request := range requests {
		var texts, problems []string
		for _, choice := range gpurequest.Choices(request) {
			texts = appendNew(texts, p.choiceText(choice))
			problems = append(problems, p.tooLarge(choice))
		}

		asks = append(asks, list(texts, "or"))
		if len(problems) > 0 && !slices.Contains(problems, "") {
			p.obstacle(problems[len(problems)-1])
		}
	}

	limits := resourcehelper.PodLimits(p.pod, resourcehelper.PodResourcesOptions{})
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		if amount := limits[name]; strings.Contains(string(name), "/") && !amount.IsZero() {
			asks = append(asks, fmt.Sprintf("%s: %s", name, &amount))
		}
	}
	if class := named(p.Classes, p.Driver); class != nil {
		count := limits[corev1.ResourceName(ptr.Deref(class.Spec.ExtendedResourceName, ""))]
		if problem := p.tooLarge(resourceapi.DeviceSubRequest{DeviceClassName: class.Name, Count: count.Value()}); problem != "" {
			p.obstacle(problem)
		}
	}

	if len(asks) > 0 {
		p.Asks = abbreviated("It asks for "+list(asks, "and")+".", mostLineLength)
	}
}

func (p *partialAnswer) choiceText(choice resourceapi.DeviceSubRequest) string {
	text := counted(int(max(choice.Count, 1)), "device")
	if choice.AllocationMode == resourceapi.DeviceAllocationModeAll {
		text = "all devices"
	}

	text += " of the class " + choice.DeviceClassName
	if memory, stated := gpurequest.Amount(choice, p.Driver, devicemodel.CapacityMemory); stated {
		text += " with " + memoryText(memory) + " of memory"
	}
	return text
}

// tooLarge compares a request with the largest device and the largest node. Whole GPUs stay published
// while they are in use, so these bounds hold whatever other pods have. Selectors are not evaluated.
func (p *partialAnswer) tooLarge(choice resourceapi.DeviceSubRequest) string {
	class := named(p.Classes, choice.DeviceClassName)
	switch {
	case p.Classes == nil || p.pod.Spec.NodeName != "":
		return ""
	case class == nil:
		return "Its DeviceClass " + choice.DeviceClassName + " does not exist."
	case !drivername.Mentions(class.Spec.Selectors, p.Driver):
		return ""
	}

	mostMemory, mostGPUs := p.largest()
	memory, _ := gpurequest.Amount(choice, p.Driver, devicemodel.CapacityMemory)
	// A profile's name rounds its size up, by less than an eighth.
	partition := gpurequest.Assumed(p.Driver).SmallestPartition(choice) / 8 * 7
	switch {
	case mostMemory > 0 && max(memory, partition) > mostMemory:
		return "The request is too large for every GPU in the ResourceSlices: the largest has " + memoryText(mostMemory) + "."
	case mostGPUs > 0 && class.Name == p.Driver && choice.Count > int64(mostGPUs):
		return "The request is too large for every node in the ResourceSlices: the largest has " + counted(mostGPUs, "GPU") + "."
	}
	return ""
}

// PruneSlice keeps what [InNamespace] reads of a slice: its whole GPUs, and its device with the most memory.
func PruneSlice(slice *resourceapi.ResourceSlice) *resourceapi.ResourceSlice {
	pruned := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: slice.Spec.Driver, Pool: slice.Spec.Pool}}
	if len(slice.Spec.Devices) == 0 {
		return pruned
	}

	largest := slices.MaxFunc(slice.Spec.Devices, func(a, b resourceapi.Device) int { return cmp.Compare(memoryOf(&a), memoryOf(&b)) })
	for _, device := range slice.Spec.Devices {
		if isWhole(&device) || device.Name == largest.Name {
			pruned.Spec.Devices = append(pruned.Spec.Devices, device)
		}
	}
	return pruned
}

func memoryOf(device *resourceapi.Device) int64 {
	return new(device.Capacity[devicemodel.CapacityMemory].Value).Value()
}

func isWhole(device *resourceapi.Device) bool {
	return ptr.Deref(device.Attributes[devicemodel.AttributeType].StringValue, "") == devicemodel.TypeGPU
}

func (p *partialAnswer) largest() (memory int64, gpus int) {
	inPool := map[string]int{}
	for _, slice := range p.Slices {
		if slice.Spec.Driver != p.Driver {
			continue
		}

		for _, device := range slice.Spec.Devices {
			memory = max(memory, memoryOf(&device))
			if isWhole(&device) {
				inPool[slice.Spec.Pool.Name]++
			}
		}
		gpus = max(gpus, inPool[slice.Spec.Pool.Name])
	}
	return memory, gpus
}
