package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/util/display"
)

// checkOutOfService reminds of the GPUs that an administrator has taken out, and warns of entries without
// an effect. The kubelet plugin decides which is which, and tells it by its GPUNode and its taints.
func (c *cluster) checkOutOfService(ctx context.Context) (found Findings, _ error) {
	annotated := sets.New[string]()
	for _, node := range c.nodes {
		if len(devicemodel.OutOfService(node.Annotations)) > 0 {
			annotated.Insert(node.Name)
		}
	}

	inEffect := map[string][]string{}
	for _, node := range c.gpuNodes {
		if condition := meta.FindStatusCondition(node.Status.Conditions, fleet.ConditionOutOfService); condition != nil {
			inEffect[node.Name] = devicemodel.SplitEntries(condition.Message)
		}
	}
	isOut := func(taint resourceapi.DeviceTaint) bool {
		return taint.Key == c.Driver+"/"+devicemodel.TaintOutOfService
	}
	err := c.eachSlice(ctx, c.Driver, annotated, func(node string, slice *resourceapi.ResourceSlice) {
		for _, device := range slice.Spec.Devices {
			if slices.ContainsFunc(device.Taints, isOut) {
				inEffect[node] = append(inEffect[node], deviceset.GPUOf(device.Name))
			}
		}
	})

	for _, node := range c.nodes {
		isInEffect := func(name string) bool {
			return slices.Contains(inEffect[node.Name], name) || devicemodel.NamesGPU(inEffect[node.Name], name)
		}
		var gpus []string
		for _, entry := range devicemodel.OutOfService(node.Annotations) {
			if isInEffect(entry) {
				gpus = append(gpus, entry)
				continue
			}
			found.warnOfNode(node.Name, fmt.Sprintf("The entry %.64q of the annotation %s has no effect, because the kubelet plugin reports no such GPU; "+
				"use a UUID, a PCI address, or a name that apportion owners%s shows", entry, devicemodel.OutOfServiceAnnotation, c.clusterFlags()))
		}
		if len(gpus) == 0 {
			continue
		}

		claims, _ := c.allClaims(ctx) // checkPods returns that error.
		inUse := ""
		if pods := podsOn(claims, node.Name, func(device string) bool { return isInEffect(deviceset.GPUOf(device)) }); len(pods) > 0 {
			inUse = ", still used by " + display.Some(pods, 10)
		}
		found.warnOfNode(node.Name, fmt.Sprintf("Out of service: %s%s. To end that, run: %s annotate node %s %s-",
			display.Line(strings.Join(gpus, ", ")), inUse, c.kubectl(), node.Name, devicemodel.OutOfServiceAnnotation))
	}
	return found, err
}

// podsOn returns the sorted names of the pods that hold the chosen devices of a node.
func podsOn(claims []resourceapi.ResourceClaim, node string, chosen func(device string) bool) (pods []string) {
	for _, claim := range claims {
		if claim.Status.Allocation == nil {
			continue
		}

		holds := slices.ContainsFunc(claim.Status.Allocation.Devices.Results, func(r resourceapi.DeviceRequestAllocationResult) bool {
			return r.Pool == node && !ptr.Deref(r.AdminAccess, false) && chosen(r.Device)
		})
		for _, pod := range claim.Status.ReservedFor {
			if holds {
				pods = append(pods, claim.Namespace+"/"+pod.Name)
			}
		}
	}
	slices.Sort(pods)
	return slices.Compact(pods)
}
