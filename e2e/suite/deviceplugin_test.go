package suite

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/image"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// A classic device plugin, and a look at which pods really have a GPU.

const (
	devicePlugin     = "deviceplugin"
	devicePluginsDir = "/var/lib/kubelet/device-plugins"
	gpuResource      = "nvidia.com/gpu"
)

// offer is an argument of the device plugin.
func offer(resource, id string, gpu fakegpu.GPUSummary) string {
	return fmt.Sprintf("%s,%s,%s/root%s", resource, id, machineDir, deviceNode(gpu))
}

func deviceNode(gpu fakegpu.GPUSummary) string { return fmt.Sprintf("/dev/nvidia%d", gpu.Minor) }

func on(n *cluster.Node, pod *corev1.Pod) *corev1.Pod {
	pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: n.Name}
	return pod
}

// withHostPaths mounts files of the node into a pod's first container.
func withHostPaths(pod *corev1.Pod, paths ...string) *corev1.Pod {
	container := &pod.Spec.Containers[0]
	for _, path := range paths {
		name := filepath.Base(path)
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: path}}})
		container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: path})
	}
	return pod
}

// usesResource is a pod as it is written for a device plugin.
func usesResource(name string, resource corev1.ResourceName) *corev1.Pod {
	pod := podWith(name)
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{resource: quantity("1")}
	return pod
}

// runDevicePlugin starts a device plugin with one nvidia.com/gpu among its offers. The fence does
// not know its pod's name, so it has to find it through the kubelet.
func (s *space) runDevicePlugin(n *cluster.Node, offers ...string) {
	s.t.Helper()
	s.run(s.devicePluginOn(n, offers...))
	wantAllocatable(s.t, n, 1)
}

// devicePluginOn puts the program on a node and returns a pod for it.
func (s *space) devicePluginOn(n *cluster.Node, offers ...string) *corev1.Pod {
	s.t.Helper()
	const program = "/var/lib/apportion/" + devicePlugin
	if output, err := exec.CommandContext(s.t.Context(), "go", "build", "-buildvcs=false", "-o", n.BackingPath(program), "../cmd/deviceplugin").CombinedOutput(); err != nil {
		s.t.Fatalf("build the device plugin: %v: %s", err, output)
	}
	pod := withHostPaths(on(n, podWith(devicePlugin)), program, devicePluginsDir)
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.Containers[0].Image, pod.Spec.Containers[0].Command = image.DriverName, append([]string{program}, offers...)
	return pod
}

// wantAllocatable waits until the node has so many nvidia.com/gpu of a device plugin.
func wantAllocatable(t *testing.T, n *cluster.Node, want int64) {
	t.Helper()
	waitFor(t, fmt.Sprintf("%s has an allocatable of %d GPUs", n.Name, want), func(ctx context.Context) (bool, error) {
		object, err := client.CoreV1().Nodes().Get(ctx, n.Name, metav1.GetOptions{})
		return err == nil && object.Status.Allocatable.Name(gpuResource, "").Value() == want, err
	})
}

// forgetDevicePlugins is for tests that stop the API server. A kubelet reports only once, after five
// minutes, that an earlier test's device plugin has left. If that is lost, its GPUs are allocatable again.
func forgetDevicePlugins(t *testing.T) {
	t.Helper()
	kubectl(t, "patch nodes node-a node-b --subresource=status --type=merge -p",
		`{"status":{"capacity":{"nvidia.com/gpu":"0"},"allocatable":{"nvidia.com/gpu":"0"}}}`)
}

// gpusInPods maps GPUs to the test's pods whose processes have their device node, in /dev or
// open. It asks the kernel, and neither the driver nor the fake machine.
func (s *space) gpusInPods(ctx context.Context) (map[string]sets.Set[string], error) {
	pods, err := client.CoreV1().Pods(s.name).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	found := map[string]sets.Set[string]{}
	// Errors below are those of processes that have just ended.
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		cgroups, _ := os.ReadFile(process + "/cgroup")
		for _, pod := range pods.Items {
			if !strings.Contains(strings.ReplaceAll(string(cgroups), "_", "-"), string(pod.UID)) {
				continue
			}
			nodes, _ := filepath.Glob(process + "/root/dev/nvidia*")
			open, _ := filepath.Glob(process + "/fd/*")
			for _, file := range append(nodes, open...) {
				// NVIDIA's major number; the minors from 254 on are control nodes.
				var stat unix.Stat_t
				if unix.Stat(file, &stat) == nil && unix.Major(stat.Rdev) == 195 && unix.Minor(stat.Rdev) < 254 {
					gpu := fmt.Sprintf("%s:/dev/nvidia%d", pod.Spec.NodeName, unix.Minor(stat.Rdev))
					found[gpu] = sets.New(pod.Name).Union(found[gpu])
				}
			}
		}
	}
	return found, nil
}

// neverInTwoPods fails the test if a GPU is in two of its pods at any time from now on.
func (s *space) neverInTwoPods() {
	var watching sync.WaitGroup
	looks, seen, twice := 0, sets.New[string](), sets.New[string]()
	watching.Go(func() {
		wait.UntilWithContext(s.t.Context(), func(ctx context.Context) {
			found, err := s.gpusInPods(ctx)
			if err != nil && ctx.Err() == nil {
				s.t.Error(err)
			}
			looks++
			for gpu, pods := range found {
				if seen.Insert(gpu); len(pods) > 1 {
					twice.Insert(fmt.Sprint(gpu, " in ", sets.List(pods)))
				}
			}
		}, 250*time.Millisecond)
	})
	s.t.Cleanup(func() {
		watching.Wait()
		s.t.Logf("%d looks found %d GPUs in pods, and %d in two pods %v", looks, len(seen), len(twice), sets.List(twice))
		if len(seen) == 0 || len(twice) > 0 {
			s.t.Fail()
		}
	})
}
