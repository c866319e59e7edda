package main

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
	"apportion.dev/apportion/pkg/util/display"
)

// useNodePools limits new nodes to those that the NodePools of the files allow, unless they allow none.
func useNodePools(in *simulate.Input, files *manifests.Objects) (warnings []string) {
	var types []*simulate.InstanceType
	var used, unused []string
	for _, pool := range files.NodePools {
		allowed, doubts := provision.TypesInPool(pool, in)
		for _, doubt := range doubts {
			warnings = append(warnings, "NodePool "+pool.Name+": "+doubt)
		}
		if len(allowed) == 0 {
			unused = append(unused, pool.Name)
		} else {
			used = append(used, pool.Name)
		}
		types = append(types, allowed...)
		files.Ignored = slices.DeleteFunc(files.Ignored, func(i manifests.Ignored) bool { return i.Kind == "NodePool" && i.Name == pool.Name })
	}

	if len(unused) > 0 {
		warnings = append(warnings, "Not used, as no GPU instance type of the catalog or of --instance-types is known to meet the requirements: NodePool "+display.Some(unused, 5))
	}
	switch {
	case len(used) > 0:
		in.InstanceTypes = types
		warnings = append(warnings, "New nodes are limited to those that the files allow: NodePool "+display.Some(used, 5))
		warnings = append(warnings, assumeTolerations(in)...)
	case len(unused) > 0:
		warnings = append(warnings, "New nodes are planned without NodePools, so the pools in the files may be unable to launch them")
	}
	return warnings
}

// assumeTolerations does what the admission plugin ExtendedResourceToleration does for nvidia.com/gpu, if
// new nodes have that taint. Many manifests rely on the plugin, and files do not tell whether it is enabled.
func assumeTolerations(in *simulate.Input) (warnings []string) {
	taint := &corev1.Taint{Key: devicemodel.ResourceGPU, Effect: corev1.TaintEffectNoSchedule}
	var taints []corev1.Taint
	for _, it := range in.InstanceTypes {
		taints = append(taints, it.Taints...)
	}

	for _, pod := range in.Pods {
		_, asks := resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{})[devicemodel.ResourceGPU]
		repels := func(t corev1.Taint) bool {
			return t.MatchTaint(taint) && !corehelpers.TolerationsTolerateTaint(klog.Logger{}, pod.Spec.Tolerations, &t, false)
		}
		if asks && pod.CreationTimestamp.IsZero() && slices.ContainsFunc(taints, repels) {
			pod.Spec.Tolerations = append(slices.Clip(pod.Spec.Tolerations), corev1.Toleration{Key: taint.Key, Operator: corev1.TolerationOpExists, Effect: taint.Effect})
			warnings = []string{"Pods that ask for nvidia.com/gpu are assumed to tolerate the taint of that name, which needs the admission plugin ExtendedResourceToleration"}
		}
	}
	return warnings
}
