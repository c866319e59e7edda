// Package deviceplugin runs the classic device plugin of e2e/cmd/deviceplugin on a node of the
// local cluster, and finds out which pods really have a GPU.
package deviceplugin

import (
	"context"
	"fmt"
	"os/exec"
	"path"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

const (
	// Name is that of the program's process, and of the pod that [Pod] returns.
	Name = "deviceplugin"
	// Dir is the kubelet's directory for device plugins.
	Dir = "/var/lib/kubelet/device-plugins"
	// GPU is the resource of whole GPUs, and of MIG devices under the strategy single.
	GPU = "nvidia.com/gpu"
	// SharedGPU is the resource of replicas that were renamed.
	SharedGPU = "nvidia.com/gpu.shared"
)

// Offer is one device of the device plugin.
type Offer struct {
	Resource corev1.ResourceName
	// ID is the UUID of a GPU or of a MIG device, with "::N" for a replica.
	ID string
	// GPU is the one whose device node a container gets.
	GPU fakegpu.GPUSummary
}

// Whole offers each GPU as one device.
func Whole(resource corev1.ResourceName, gpus ...fakegpu.GPUSummary) []Offer {
	var offers []Offer
	for _, gpu := range gpus {
		offers = append(offers, Offer{resource, gpu.UUID, gpu})
	}
	return offers
}

// Replicas offers each device n times, under the IDs that NVIDIA's device plugin gives replicas.
func Replicas(n int, devices ...Offer) []Offer {
	var offers []Offer
	for _, device := range devices {
		for i := range n {
			offers = append(offers, Offer{device.Resource, fmt.Sprintf("%s::%d", device.ID, i), device.GPU})
		}
	}
	return offers
}

// DeviceNode is the path of a GPU's device node in a container.
func DeviceNode(gpu fakegpu.GPUSummary) string { return fmt.Sprintf("/dev/nvidia%d", gpu.Minor) }

// Pod builds the program, puts it on a node and returns a pod for it. The fence does not know the
// pod's name, so it has to find the device plugin through the kubelet. The working directory must
// be in the module e2e.
func Pod(ctx context.Context, n *cluster.Node, offers ...Offer) (*corev1.Pod, error) {
	const program = "/var/lib/apportion/" + Name
	build := exec.CommandContext(ctx, "go", "build", "-buildvcs=false", "-o", n.BackingPath(program), "apportion.dev/apportion/e2e/cmd/deviceplugin")
	if output, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the device plugin: %w: %s", err, output)
	}
	pod := WithHostPaths(workload.PodWith(Name), program, Dir)
	pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: n.Name}
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	container := &pod.Spec.Containers[0]
	container.Image, container.Command = image.DriverName, []string{program}
	for _, o := range offers {
		container.Command = append(container.Command, fmt.Sprintf("%s,%s,%s/root%s", o.Resource, o.ID, cluster.MachineDir, DeviceNode(o.GPU)))
	}
	return pod, nil
}

// DaemonSet is like [Pod], for one node too, but has the name of NVIDIA's device plugin and leaves
// the node when that is labelled [fleet.LabelDevicePlugin]=false.
func DaemonSet(ctx context.Context, n *cluster.Node, offers ...Offer) (*appsv1.DaemonSet, error) {
	pod, err := Pod(ctx, n, offers...)
	if err != nil {
		return nil, err
	}
	return AsDaemonSet("nvidia-device-plugin-"+n.Name, pod), nil
}

// AsDaemonSet runs a pod on its nodes until they are labelled [fleet.LabelDevicePlugin]=false.
func AsDaemonSet(name string, pod *corev1.Pod) *appsv1.DaemonSet {
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{
		NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{
			{Key: fleet.LabelDevicePlugin, Operator: corev1.NodeSelectorOpNotIn, Values: []string{"false"}},
		}}},
	}}}
	labels := map[string]string{"name": name}
	return &appsv1.DaemonSet{
		Name: name,
		Spec: appsv1.DaemonSetSpec{
			Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: pod.Spec},
		},
	}
}

// WithHostPaths mounts files of the node into a pod's first container.
func WithHostPaths(pod *corev1.Pod, paths ...string) *corev1.Pod {
	container := &pod.Spec.Containers[0]
	for _, hostPath := range paths {
		name := path.Base(hostPath)
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: name, HostPath: &corev1.HostPathVolumeSource{Path: hostPath}})
		container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: hostPath})
	}
	return pod
}

// UsesResource is a pod as it is written for a device plugin, with one device of the resource.
func UsesResource(name string, of corev1.ResourceName) *corev1.Pod {
	pod := workload.PodWith(name)
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{of: resource.MustParse("1")}
	return pod
}

// WaitAllocatable waits until a node has so many devices of a device plugin's resource.
func WaitAllocatable(ctx context.Context, client kubernetes.Interface, node string, of corev1.ResourceName, want int64) error {
	return cluster.Eventually(ctx, fmt.Sprintf("%s has an allocatable of %d %s", node, want, of), func(ctx context.Context) (bool, error) {
		object, err := client.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
		if err != nil {
			return false, err
		}
		got := object.Status.Allocatable.Name(of, resource.DecimalSI).Value()
		return got == want, fmt.Errorf("it has %d", got)
	})
}
