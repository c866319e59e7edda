package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/protocol/nodeproblem"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// BoundPods judges the devices of the pods that have a node.
type BoundPods struct {
	in        *simulate.Input
	unusedGPU func(*corev1.Pod) string
	// installation is nil without the webhook.
	installation *gpurequest.Installation
}

// NewBoundPods fails if the settings in the DeviceClasses cannot be read. unusedGPU is doctor's advice for a
// pod that holds a GPU which none of its containers gets, and is empty for other pods.
func NewBoundPods(in *simulate.Input, unusedGPU func(*corev1.Pod) string) (BoundPods, error) {
	installation, err := gpurequest.Find("", in.Classes)
	return BoundPods{in: in, unusedGPU: unusedGPU, installation: installation}, err
}

// Problem says why a pod on a node lacks its GPUs, or has too many. It is empty if nothing is known.
func (b BoundPods) Problem(pod *corev1.Pod) string {
	in := b.in
	if pod.Spec.NodeName == "" {
		return ""
	}

	for _, claim := range pod.Spec.ResourceClaims {
		cause := OwnScheduler(pod, in)
		if cause == "" || pod.Status.Phase != corev1.PodPending {
			break
		}
		name, _, notCreated := resourceclaim.Name(pod, &claim)
		allocated := notCreated == nil && (name == nil || slices.ContainsFunc(in.Claims, func(c *resourceapi.ResourceClaim) bool {
			return c.Namespace == pod.Namespace && c.Name == *name && c.Status.Allocation != nil
		}))
		if !allocated {
			return "it cannot start, because its claim was not allocated: " + cause
		}
	}

	problem := awaitedDevice(pod, in)
	if refusal := podstatus.RefusalOf(pod); refusal != nil {
		problem = refusal.String()
	}
	if advice := b.unusedGPU(pod); advice != "" {
		// A command that needs the NVIDIA driver's files is then refused too, so both are worth saying.
		problem = strings.TrimSuffix("it holds a GPU that none of its containers gets. "+advice+". Also, "+problem, ". Also, ")
	}

	if b.installation == nil {
		return problem
	}
	return cmp.Or(b.installation.Leftover(pod), problem)
}

// awaitedDevice says what is wrong with a device for which a bound pod waits. It is empty if nothing is.
func awaitedDevice(pod *corev1.Pod, in *simulate.Input) string {
	// The kubelet prepares a pod's devices before it creates the sandbox.
	if !podstatus.AwaitsSandbox(pod) {
		return ""
	}

	for _, claim := range in.Claims {
		reserved := slices.ContainsFunc(claim.Status.ReservedFor, func(r resourceapi.ResourceClaimConsumerReference) bool { return r.Name == pod.Name && r.UID == pod.UID })
		if !reserved || claim.Namespace != pod.Namespace || claim.Status.Allocation == nil {
			continue
		}
		for _, result := range claim.Status.Allocation.Devices.Results {
			if problem := deviceProblem(result, in.Slices); problem != "" {
				return fmt.Sprintf("it cannot get its device %s: %s. Delete the pod, so that its replacement gets another device", result.Device, problem)
			}
		}
	}
	return ""
}

// deviceProblem is what the ResourceSlices say is wrong with an allocated device.
func deviceProblem(result resourceapi.DeviceRequestAllocationResult, published []*resourceapi.ResourceSlice) string {
	for _, slice := range published {
		i := slices.IndexFunc(slice.Spec.Devices, func(d resourceapi.Device) bool { return d.Name == result.Device })
		if i < 0 || slice.Spec.Driver != result.Driver || slice.Spec.Pool.Name != result.Pool {
			continue
		}

		for _, taint := range slice.Spec.Devices[i].Taints {
			tolerated := slices.ContainsFunc(result.Tolerations, func(t resourceapi.DeviceToleration) bool { return resourceclaim.ToleratesTaint(t, taint) })
			// These keep only new claims away.
			harmless := taint.Key == result.Driver+"/"+devicemodel.TaintCordoned || taint.Key == result.Driver+"/"+devicemodel.TaintOutOfService
			switch problem, _ := nodeproblem.Of(deviceset.NotReadyReason(result.Driver, taint)); {
			case problem.StopsPods:
				return problem.Summary + "; " + problem.Remedy
			case !tolerated && taint.Effect != resourceapi.DeviceTaintEffectNone && !harmless:
				return fmt.Sprintf("it has the taint %s, which `apportion doctor %s` explains", taint, result.Pool)
			}
		}
	}
	return ""
}
