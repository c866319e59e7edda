package provision

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// noteRefusedPartitions pauses the partitions of each pool's instance type that has a node whose NVIDIA
// driver refuses to create them. The launch of such a node counts as a success, because its pod is bound.
// The pause outlasts the node, which Karpenter removes once that pod is evicted.
func (p *Provisioner) noteRefusedPartitions(c *Cluster) {
	maps.DeleteFunc(p.pauses.partitions, func(_ offeringKey, until time.Time) bool { return !c.Now.Before(until) })

	refusing := refusingGPUs(c.Slices)
	for _, node := range c.Nodes {
		key := offeringKey{pool: node.Labels[karpenterv1.NodePoolLabel], instanceType: node.Labels[corev1.LabelInstanceTypeStable]}
		// One GPU among several may be faulty, which says nothing about the next node.
		if count := len(refusing[node.Name]); count > 1 || (count == 1 && p.hasOneGPU(key.instanceType)) {
			p.pauses.partitions[key] = c.Now.Add(longestPause)
		}
	}
}

func (p *Provisioner) hasOneGPU(instanceType string) bool {
	gpus := p.typeNamed(instanceType).Capacity[simulate.ResourceGPUs]
	return gpus.Value() == 1
}

// refusingGPUs returns the names of the GPUs that refuse partitions, by node.
func refusingGPUs(published []*resourceapi.ResourceSlice) map[string]sets.Set[string] {
	gpus := map[string]sets.Set[string]{}
	for _, slice := range published {
		node := ptr.Deref(slice.Spec.NodeName, "")
		for i := range slice.Spec.Devices {
			d := &slice.Spec.Devices[i]
			for _, taint := range d.Taints {
				if deviceset.NotReadyReason(slice.Spec.Driver, taint) == fleet.PartitionsRefused {
					gpus[node] = gpus[node].Union(sets.New(deviceset.GPUOf(d.Name)))
				}
			}
		}
	}
	return gpus
}

// withRefusedPartitions returns a copy of templates whose partitions have the taint that their node would get.
func withRefusedPartitions(templates []allocator.Template) []allocator.Template {
	templates = slices.Clone(templates)
	for i := range templates {
		t := &templates[i]
		taint := resourceapi.DeviceTaint{Key: t.Driver + "/" + devicemodel.TaintNotReady, Value: string(fleet.PartitionsRefused), Effect: resourceapi.DeviceTaintEffectNoSchedule}
		t.Slices = slices.Clone(t.Slices)
		for j := range t.Slices {
			t.Slices[j].Devices = slices.Clone(t.Slices[j].Devices)
			for k := range t.Slices[j].Devices {
				if d := &t.Slices[j].Devices[k]; ptr.Deref(d.Attributes[devicemodel.AttributeType].StringValue, "") == devicemodel.TypeMIG {
					d.Taints = append(slices.Clip(d.Taints), taint)
				}
			}
		}
	}
	return templates
}
