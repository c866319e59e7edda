package check

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/api/resource/v1alpha1"
	"apportion.dev/apportion/pkg/gpu"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/protocol/sharefile"
)

// component is the label of the check's pods and claims, and the name of their container and request.
const component = "check"

// mpsPercent is the part of its GPU that the MPS client asks for.
const mpsPercent = 50

const mebibyte = 1 << 20

// shareSizes are the bytes of a share of a GPU, of an allocation within it, and of a second one
// that takes the sum above it. CUDA's context also counts against the share, and has half of it.
// The sum is five eighths of the GPU, so nothing but the limit refuses it.
func shareSizes(gpu device) (share, within, above uint64) {
	eighth := gpu.memory() / 8 / mebibyte * mebibyte
	return 4 * eighth, 2 * eighth, 3 * eighth
}

// newClaim is the claim of a row's pod, which owns it.
func newClaim(feature Feature, t target, pod *corev1.Pod) (*resourceapi.ResourceClaim, error) {
	driver, like := t.node.driver, t.devices[0]
	gpus := sets.New[string]()
	for _, d := range t.devices {
		gpus.Insert(strconv.Quote(d.gpuUUID()))
	}
	attributes, uuids := fmt.Sprintf("device.attributes[%q]", driver), strings.Join(sets.List(gpus), ", ")
	class, selector := driver, fmt.Sprintf("%s.%s in [%s]", attributes, devicemodel.AttributeUUID, uuids)
	if !like.whole() {
		_, domain, _ := strings.Cut(driver, ".")
		class = "mig." + domain
		selector = fmt.Sprintf("%s.%s in [%s] && %[1]s.%[4]s == %[5]q", attributes, devicemodel.AttributeParentUUID, uuids, devicemodel.AttributeProfile, like.name.Profile)
	}
	if feature == VFIO {
		class, selector = gpu.VFIOClass(driver), "true"
	}
	request := &resourceapi.ExactDeviceRequest{
		DeviceClassName: class, Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: selector}}},
	}
	amounts, config := demands(feature, driver, like)
	if amounts != nil {
		request.Capacity = &resourceapi.CapacityRequirements{Requests: amounts}
	}
	claim := &resourceapi.ResourceClaim{
		Namespace: pod.Namespace, Name: pod.Name, Labels: map[string]string{labelComponent: component},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID, Controller: new(true)}},
		Spec:            resourceapi.ResourceClaimSpec{Devices: resourceapi.DeviceClaim{Requests: []resourceapi.DeviceRequest{{Name: component, Exactly: request}}}},
	}
	if feature == Overrun {
		divideGPU(claim, driver, like)
	}
	if config == nil {
		return claim, nil
	}
	config.APIVersion, config.Kind = v1alpha1.APIVersion, v1alpha1.KindGPUConfig
	raw, err := json.Marshal(config)
	claim.Spec.Devices.Config = []resourceapi.DeviceClaimConfiguration{{
		Opaque: &resourceapi.OpaqueDeviceConfiguration{Driver: driver, Parameters: runtime.RawExtension{Raw: raw}}}}
	return claim, err
}

// demands are what a row asks of its device. Without an amount of memory that is all of it; of a
// device with replicas, that takes all of them.
func demands(feature Feature, driver string, d device) (amounts map[resourceapi.QualifiedName]resource.Quantity, _ *v1alpha1.GPUConfig) {
	if devicemodel.ScaleOf(&d.Device, driver).Replicas > 0 {
		amounts = map[resourceapi.QualifiedName]resource.Quantity{devicemodel.CapacityShares: d.Capacity[devicemodel.CapacityShares].Value}
	}
	switch feature {
	case Share:
		share, _, _ := shareSizes(d)
		amounts = map[resourceapi.QualifiedName]resource.Quantity{
			devicemodel.CapacityMemory: *resource.NewQuantity(int64(share), resource.BinarySI),
			// With all of these the scheduler puts nobody beside the check, whose pod may exceed its share.
			devicemodel.CapacityShares: d.Capacity[devicemodel.CapacityShares].Value,
		}
		if d.limited() {
			return amounts, &v1alpha1.GPUConfig{Memory: &v1alpha1.Memory{Enforcement: v1alpha1.EnforcementRequired}}
		}
	case MPS:
		mps := &v1alpha1.MPS{Enforcement: v1alpha1.EnforcementRequired, ActiveThreadPercentage: new(int32(mpsPercent))}
		return amounts, &v1alpha1.GPUConfig{Sharing: &v1alpha1.Sharing{MPS: mps}}
	}
	return amounts, nil
}

// newPod is a row's pod, with a claim of the same name. It holds its device until it is deleted, or
// for its lifetime if the check is killed.
func newPod(feature Feature, t target, name string, lifetime time.Duration) *corev1.Pod {
	plugin := t.node.plugin
	program := container(plugin.Spec.Containers, pluginContainer)
	args := []string{"--hold"}
	if feature == Share {
		_, within, above := shareSizes(t.devices[0])
		args = append(args, fmt.Sprint("--allocate=", within), fmt.Sprint("--allocate=", above))
	}
	if feature == Overrun {
		args = append(args, fmt.Sprint("--allocate=", overrunAllocation(t.devices[0])))
	}
	if o, is := optionals[feature]; is {
		args = append(args, "--device-nodes="+o.directory)
	}
	pod := &corev1.Pod{
		Namespace: plugin.Namespace, Name: name,
		Labels:      map[string]string{labelComponent: component, "sidecar.istio.io/inject": "false"},
		Annotations: map[string]string{"linkerd.io/inject": "disabled"},
		Spec: corev1.PodSpec{
			RestartPolicy:                 corev1.RestartPolicyNever,
			ActiveDeadlineSeconds:         new(int64(lifetime/time.Second) + 1),
			TerminationGracePeriodSeconds: new(int64(5)),
			AutomountServiceAccountToken:  new(false),
			EnableServiceLinks:            new(false),
			// The chart's class, which never preempts. A pod cannot say that by itself.
			PriorityClassName: "check." + t.node.driver,
			ImagePullSecrets:  plugin.Spec.ImagePullSecrets,
			Tolerations:       plugin.Spec.Tolerations,
			// Not nodeName: it is the scheduler that allocates claims.
			Affinity: &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{
				NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchFields: []corev1.NodeSelectorRequirement{
					{Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{t.node.name}},
				}}},
			}}},
			ResourceClaims: []corev1.PodResourceClaim{{Name: component, ResourceClaimName: &name}},
			SecurityContext: &corev1.PodSecurityContext{
				RunAsNonRoot: new(true), RunAsUser: new(int64(65532)), RunAsGroup: new(int64(65532)),
				SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
			},
			Containers: []corev1.Container{{
				Name: component, Image: program.Image, ImagePullPolicy: program.ImagePullPolicy,
				Command: []string{"/usr/bin/apportion", "check-pod"}, Args: args,
				Resources: corev1.ResourceRequirements{
					Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("10m"), corev1.ResourceMemory: resource.MustParse("64Mi")},
					Claims:   []corev1.ResourceClaim{{Name: component}},
				},
				SecurityContext: &corev1.SecurityContext{
					// No read-only root: crun before 1.26 makes it so before the hooks that link the NVIDIA driver.
					AllowPrivilegeEscalation: new(false),
					Capabilities:             &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
				},
			}},
		},
	}
	for key := range strings.FieldsSeq(plugin.Annotations["apportion.dev/common-labels"]) {
		pod.Labels[key] = plugin.Labels[key]
	}
	if plugin.Annotations["openshift.io/scc"] != "" {
		// This constraint assigns a user. An administrator's pods would get one that does not.
		pod.Annotations = map[string]string{"openshift.io/required-scc": "restricted-v2"}
		pod.Spec.SecurityContext.RunAsUser, pod.Spec.SecurityContext.RunAsGroup = nil, nil
	}
	if machine := argument(container(plugin.Spec.InitContainers, "fake-machine"), "--machine"); machine != "" {
		mountFakeMachine(pod, machine)
	}
	if feature == Share && !t.devices[0].limited() {
		// The image may be older than this program. It would refuse an unknown flag, but it ignores a variable.
		pod.Spec.Containers[0].Env = append(pod.Spec.Containers[0].Env, corev1.EnvVar{Name: "ALLOCATE_AND_FREE", Value: "true"})
	}
	if feature == Overrun {
		pod.Spec.Containers[0].Resources.Claims[0].Request = component
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, sharefile.Annotation, "false")
	}
	return pod
}

// mountFakeMachine gives a pod the files that stand for the hardware of fake GPUs, which are root's.
func mountFakeMachine(pod *corev1.Pod, directory string) {
	pod.Annotations = nil
	security := pod.Spec.SecurityContext
	security.RunAsNonRoot, security.RunAsUser, security.RunAsGroup = nil, new(int64(0)), nil
	pod.Spec.Volumes = []corev1.Volume{{Name: "machine", HostPath: &corev1.HostPathVolumeSource{Path: directory}}}
	pod.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "machine", MountPath: directory}}
	pod.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "APPORTION_FAKE_MACHINE", Value: directory}}
}

// whyWaiting says why a pod has not started, from its last warning or else its status. final is true if
// the kubelet has tried and failed: its next try is a minute or more away.
func whyWaiting(pod *corev1.Pod, events []corev1.Event) (reason string, final bool) {
	reason = "no Event says why"
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			reason = c.Reason + ": " + c.Message
		}
	}
	var last time.Time
	for _, e := range events {
		outdated := e.Reason == "FailedScheduling" && pod.Spec.NodeName != ""
		if e.Type != corev1.EventTypeWarning || outdated {
			continue
		}
		if e.Reason == "FailedPrepareDynamicResources" {
			return e.Reason + ": " + e.Message, true
		}
		if !e.CreationTimestamp.Time.Before(last) {
			reason, last = e.Reason+": "+e.Message, e.CreationTimestamp.Time
		}
	}
	for _, c := range pod.Status.ContainerStatuses {
		hopeless := []string{"ErrImageNeverPull", "ImagePullBackOff", "InvalidImageName", "CreateContainerConfigError", "CreateContainerError"}
		if w := c.State.Waiting; w != nil && slices.Contains(hopeless, w.Reason) {
			return w.Reason + ": " + w.Message, true
		}
	}
	if pod.Status.Phase == corev1.PodFailed {
		return pod.Status.Reason + ": " + pod.Status.Message, true
	}
	return reason, false
}
