package provision

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// secondNode says why a pool may give a second node to the pods that ask for nvidia.com/gpu, for which
// the provisioner launches one. It is empty if Karpenter launches nothing from it for them.
func (r *round) secondNode(pool *karpenterv1.NodePool) string {
	if !r.options.ExtendedResources || !r.cluster.classesServe(nvidiaGPU) || !launchesForPods(pool) {
		return ""
	}
	const problem = "Karpenter may launch %s from this NodePool for pods that ask for " + nvidiaGPU + ", which then get two nodes until the empty one is removed: %s"
	name := gpuTypeOf(pool, r.options.InstanceTypes)
	switch {
	case name == "":
		return ""
	case pool.Labels[PoolLabel] != "true":
		return fmt.Sprintf(problem, name, `set its limit of `+nvidiaGPU+` to "0", or turn provisioner.extendedResources off`)
	case r.cluster.launchedForGPUs(pool): // An ordinary pool does no harm to pods with claims.
		return fmt.Sprintf(problem, name, `move its limits to the annotation `+LimitsAnnotation+`, and set its limit of cpu to "0"`)
	}
	return ""
}

// launchedForGPUs says whether Karpenter has made a NodeClaim of a pool for nvidia.com/gpu.
func (c *Cluster) launchedForGPUs(pool *karpenterv1.NodePool) bool {
	return slices.ContainsFunc(c.NodeClaims, func(claim *karpenterv1.NodeClaim) bool {
		_, requested := claim.Spec.Resources.Requests[nvidiaGPU]
		return requested && claim.Labels[karpenterv1.NodePoolLabel] == pool.Name
	})
}

// launchesForPods says whether Karpenter itself launches nodes with GPUs from a pool, as far as
// anything but its requirements decides that.
func launchesForPods(pool *karpenterv1.NodePool) bool {
	closed := slices.ContainsFunc([]corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, simulate.ResourceNodes, nvidiaGPU}, func(name corev1.ResourceName) bool {
		limit, limited := pool.Spec.Limits[name]
		return limited && limit.IsZero()
	})
	return !closed && !pool.Static && !slices.ContainsFunc(pool.Spec.Template.Spec.Taints, func(t corev1.Taint) bool { return t.Key == DRAOnlyTaint })
}

// gpuTypeOf names an instance type with GPUs that a pool's requirements do not rule out, of those
// listed or else of the catalog. It is empty if there is none.
func gpuTypeOf(nodePool *karpenterv1.NodePool, listed []*simulate.InstanceType) string {
	p := &poolView{NodePool: nodePool, requirements: requirementsOf(nodePool)}
	types := slices.DeleteFunc(slices.Clone(listed), func(it *simulate.InstanceType) bool { return it.AttachedGPUs > 0 })
	for _, t := range slices.DeleteFunc(catalog.Types(), func(t catalog.InstanceType) bool { return t.Attached }) {
		it := &simulate.InstanceType{Cloud: t.Cloud}
		it.Name, it.Labels = t.Name, catalog.CloudLabels(t)
		types = append(types, it)
	}
	for _, it := range types {
		if labels, _ := p.labelsOf(it); labels != nil && p.inCloud(it) {
			return it.Name
		}
	}
	return ""
}
