package check

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/measure"
)

const testDriver = "gpu.example.com"

// uuidOf is that of the GPU whose device is gpu-0000000N, without NVML's prefix.
func uuidOf(n int) string { return fmt.Sprintf("%08d-7ee2-57ea-a843-54b8bde8d8da", n) }

type change func(*resourceapi.Device)

func with(attribute resourceapi.QualifiedName, value resourceapi.DeviceAttribute) change {
	return func(d *resourceapi.Device) { d.Attributes[attribute] = value }
}

func word(s string) resourceapi.DeviceAttribute { return resourceapi.DeviceAttribute{StringValue: &s} }

func tainted(key string, effect resourceapi.DeviceTaintEffect) change {
	return func(d *resourceapi.Device) {
		d.Taints = append(d.Taints, resourceapi.DeviceTaint{Key: key, Effect: effect})
	}
}

func changed(d resourceapi.Device, changes []change) resourceapi.Device {
	for _, c := range changes {
		c(&d)
	}
	return d
}

// h100 is a GPU with every feature.
func h100(n int, changes ...change) resourceapi.Device {
	return changed(resourceapi.Device{
		Name: fmt.Sprintf("gpu-%08d", n), AllowMultipleAllocations: new(true),
		Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
			"uuid": word("GPU-" + uuidOf(n)), "productName": word("H100"), "memoryEnforcement": word("nvml"),
			"migCapable": {BoolValue: new(true)}, "cudaComputeCapability": {VersionValue: new("9.0.0")},
		},
		Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{
			"memory": {Value: resource.MustParse("81559Mi")}, "shares": {Value: resource.MustParse("48")},
		},
	}, changes)
}

func partitionOf(n int, profile, memory string, changes ...change) resourceapi.Device {
	return changed(resourceapi.Device{
		Name: fmt.Sprintf("gpu-%08d-mig-%s-0", n, strings.ReplaceAll(profile, ".", "-")),
		Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
			"parentUUID": word("GPU-" + uuidOf(n)), "productName": word("H100"), "profile": word(profile),
		},
		Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{
			"memory": {Value: resource.MustParse(memory)}, "multiprocessors": {Value: resource.MustParse("16")},
		},
	}, changes)
}

func small(n int, changes ...change) resourceapi.Device {
	return partitionOf(n, "1g.10gb", "9984Mi", changes...)
}

func daemonPod(node, component string, containers ...string) corev1.Pod {
	pod := corev1.Pod{
		Namespace: "system", Name: component + "-" + node, Labels: map[string]string{labelComponent: component, labelInstance: "release"},
		Spec:   corev1.PodSpec{NodeName: node},
		Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
	}
	for _, name := range containers {
		pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{
			Name: name, Image: "example.com/apportion:1", Args: []string{"--driver-name=" + testDriver},
			Ports: []corev1.ContainerPort{{ContainerPort: 9400}}, SecurityContext: &corev1.SecurityContext{Privileged: new(true)},
		})
	}
	return pod
}

func daemonPods(node string) []corev1.Pod {
	return []corev1.Pod{daemonPod(node, "kubelet-plugin", "plugin", "mps"), daemonPod(node, "exporter", "exporter")}
}

func sliceOf(node string, devices ...resourceapi.Device) resourceapi.ResourceSlice {
	return resourceapi.ResourceSlice{
		Name: node,
		Spec: resourceapi.ResourceSliceSpec{Driver: testDriver, NodeName: &node, Pool: resourceapi.ResourcePool{Name: node, Generation: 2}, Devices: devices},
	}
}

func gpuNode(name string, problems ...metav1.Condition) fleet.GPUNode {
	n := fleet.GPUNode{Name: name, Status: fleet.GPUNodeStatus{GPUs: 2, HealthyGPUs: 2, Product: "H100", Conditions: problems}}
	n.Status.Summarize()
	return n
}

func nodeWith(name string, devices ...resourceapi.Device) *node {
	return newNode(gpuNode(name), daemonPods(name), []resourceapi.ResourceSlice{sliceOf(name, devices...)})
}

var noUVM = fleet.CDISpecFailed.Condition(fleet.StageProbe, metav1.ConditionFalse, "nvidia-uvm is not loaded")

func holding(node, device string) resourceapi.ResourceClaim {
	return resourceapi.ResourceClaim{Status: resourceapi.ResourceClaimStatus{Allocation: &resourceapi.AllocationResult{
		Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{{Driver: testDriver, Pool: node, Device: device}}},
	}}}
}

func usedBy(claims ...resourceapi.ResourceClaim) inUse {
	used := inUse{}
	for i := range claims {
		used.add(&claims[i])
	}
	return used
}

// goodReport is that of a pod with all of h100(1).
func goodReport() *measure.Report {
	return &measure.Report{
		CUDAVersion: "13.0", Devices: []measure.Device{{UUID: uuidOf(1), Name: "H100", Multiprocessors: 132, MemoryBytes: 81000 << 20}},
		Context: &measure.Context{Multiprocessors: 132}, Kernel: &measure.Kernel{Threads: 256, Result: 7, Expected: 7},
	}
}
