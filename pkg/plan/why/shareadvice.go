package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/util/podstatus"
)

const (
	ifOutOfMemory = "If its log shows that it ran out of GPU memory, "
	contextTooBig = "A CUDA context alone takes several hundred MiB, so the program may fail at its start. "
)

// shareAdvice is empty unless the container has one of our shares, and its own program has exited with an
// error. It reads templates, because the claims of a failed pod are deleted.
func (h History) shareAdvice(pod *corev1.Pod, name string, failure *corev1.ContainerStateTerminated) string {
	containers := slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers)
	i := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == name })
	if i < 0 || failure.Reason != "Error" {
		return ""
	}
	if len(containers[i].Resources.Claims) == 0 && len(podstatus.ClaimsOf(pod, containers[i])) == 0 {
		return ""
	}

	installation, _ := gpurequest.Find(h.Driver, h.Classes) // NewBoundPods has returned the error.
	installation = cmp.Or(installation, gpurequest.Assumed(h.Driver))
	var sizes []string
	var isSmall bool
	for _, entry := range pod.Spec.ResourceClaims {
		for _, request := range cmp.Or(h.ClaimSpec(h.Namespace, entry), &resourceapi.ResourceClaimSpec{}).Devices.Requests {
			isUsed := slices.ContainsFunc(containers[i].Resources.Claims, func(used corev1.ResourceClaim) bool {
				return used.Name == entry.Name && cmp.Or(used.Request, request.Name) == request.Name
			})
			isOurs := len(installation.ClassesOf(resourceapi.DeviceClaim{Requests: []resourceapi.DeviceRequest{request}})) > 0
			// The alternatives of a pod that spreads are all of one size, and those of others need not be.
			if exactly := gpurequest.WithoutSpread(request).Exactly; isUsed && isOurs && exactly != nil && exactly.Capacity != nil {
				if size := exactly.Capacity.Requests[devicemodel.CapacityMemory]; !size.IsZero() {
					sizes = append(sizes, size.String())
					isSmall = isSmall || gpurequest.IsSmallShare(size.Value())
				}
			}
		}
	}
	if len(sizes) == 0 {
		return h.replicaAdvice(pod)
	}

	remedy := ifOutOfMemory + "raise the memory in its claim"
	if pod.Annotations[gpurequest.RecordAnnotation] != "" {
		remedy = ifOutOfMemory + "raise the GPU memory in its resources.limits"
	}
	if isSmall {
		remedy = contextTooBig + remedy + " to at least 1Gi"
	}
	return fmt.Sprintf("It has a share of %s, and by default an allocation beyond that fails. %s.", strings.Join(sizes, " and one of "), remedy)
}

// replicaAdvice is empty unless the pod's devices have MPS replicas. Once its claim is gone, all GPUs of
// its node must have them.
func (h History) replicaAdvice(pod *corev1.Pod) string {
	own := h.devicesOf(pod)
	var advice string
	for _, slice := range h.Slices {
		if ptr.Deref(slice.Spec.NodeName, "") != pod.Spec.NodeName || slice.Spec.Driver != h.Driver {
			continue
		}
		for _, device := range slice.Spec.Devices {
			memory, hasMemory := devicemodel.Capacity(&device, slice.Spec.Driver, devicemodel.CapacityMemory)
			if !hasMemory || (len(own) > 0 && !slices.Contains(own, device.Name)) {
				continue
			}
			scale := devicemodel.ScaleOf(&device, slice.Spec.Driver)
			if !scale.HasMPSReplicas() {
				return ""
			}

			size := memory.RequestPolicy.Default
			advice = fmt.Sprintf("Its GPU is divided into %d replicas of %s under MPS, and an allocation beyond that fails. ", scale.Replicas, size)
			if gpurequest.IsSmallShare(size.Value()) {
				advice += contextTooBig
			}
			advice += ifOutOfMemory + "ask your administrator for fewer replicas (chart value sharing.replicas)."
		}
	}
	return advice
}
