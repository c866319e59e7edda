package parity

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/deviceplugin"
	"apportion.dev/apportion/e2e/workload"
)

// NVIDIA's own programs run unchanged, in the driver's image. These are directories of the node.
const (
	nvidiaBin  = "/var/lib/apportion/nvidia-bin"
	mpsRoot    = "/var/lib/apportion/mps"
	driverRoot = cluster.MachineDir + "/root"
)

// installPrograms puts NVIDIA's programs on a node. The fake nvidia-smi cannot set the compute mode,
// so the MPS manager gets one that does nothing.
func (r *rig) installPrograms(t *testing.T, p pool) {
	t.Helper()
	programs, err := r.cluster.NVIDIAPrograms(t.Context())
	must(t, err)
	node := r.cluster.Node(p.node)
	must(t, os.MkdirAll(node.BackingPath(mpsRoot+"/shm"), 0o755))
	dir := node.BackingPath(nvidiaBin)
	must(t, os.MkdirAll(dir, 0o755))
	for _, program := range programs {
		content, err := os.ReadFile(program)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, filepath.Base(program)), content, 0o755))
	}
	must(t, os.WriteFile(filepath.Join(dir, "nvidia-smi"), []byte("#!/bin/sh\n"), 0o755))
	r.kubectl(t, "create configmap --namespace="+nvidia+" "+p.node, "--from-literal="+p.node+"="+p.config)
}

// nvidiaPod runs a program with the pool's config, as NVIDIA's chart does.
func nvidiaPod(p pool, program string) *corev1.Pod {
	pod := deviceplugin.WithHostPaths(workload.PodWith(program+"-"+p.node), nvidiaBin, cluster.MachineDir, mpsRoot)
	pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: p.node}
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "configs",
		ConfigMap: &corev1.ConfigMapVolumeSource{Name: p.node}})
	container := &pod.Spec.Containers[0]
	container.Name, container.Image, container.Command = program+"-ctr", image.DriverName, []string{path.Join(nvidiaBin, program)}
	container.VolumeMounts[2].MountPath = "/mps"
	container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: "configs", MountPath: "/configs"})
	container.Env = []corev1.EnvVar{
		{Name: "CONFIG_FILE", Value: "/configs/" + p.node}, {Name: "MPS_ROOT", Value: mpsRoot}, {Name: "CONTAINER_DRIVER_ROOT", Value: driverRoot},
		// In place of NVIDIA's container runtime.
		{Name: "PATH", Value: fmt.Sprintf("%s:%s/usr/bin:/bin", nvidiaBin, driverRoot)},
		{Name: "LD_LIBRARY_PATH", Value: fmt.Sprintf("%s/usr/lib/x86_64-linux-gnu:%[1]s/usr/lib/aarch64-linux-gnu", driverRoot)},
	}
	return pod
}

// runDaemonSet runs a pod on its node until the migration's label removes it.
func (r *rig) runDaemonSet(t *testing.T, pod *corev1.Pod) {
	t.Helper()
	set := deviceplugin.AsDaemonSet(pod.Name, pod)
	_, err := r.client.AppsV1().DaemonSets(nvidia).Create(t.Context(), set, metav1.CreateOptions{})
	must(t, err)
	r.kubectl(t, "rollout status --timeout=3m --namespace="+nvidia+" daemonset/"+set.Name)
}

func (r *rig) runDevicePlugin(t *testing.T, p pool) {
	t.Helper()
	if p.node == mps.node {
		daemon := nvidiaPod(p, "mps-control-daemon")
		daemon.Spec.Containers[0].StartupProbe = &corev1.Probe{
			Exec: &corev1.ExecAction{Command: []string{"cat", "/mps/.ready"}}, PeriodSeconds: 1, FailureThreshold: 120,
		}
		r.runDaemonSet(t, daemon)
	}
	plugin := deviceplugin.WithHostPaths(nvidiaPod(p, "nvidia-device-plugin"), deviceplugin.Dir)
	if p.node == single.node {
		// It reads MIG's capabilities from /proc, where a runtime mounts nothing. Only its container sees this.
		container := &plugin.Spec.Containers[0]
		container.SecurityContext = &corev1.SecurityContext{Privileged: new(true)}
		container.Command = []string{"sh", "-c", "busybox mount -o bind " + driverRoot + "/proc/driver /proc/driver && exec " + container.Command[0]}
	}
	r.runDaemonSet(t, plugin)
}

// discover returns the labels that GPU Feature Discovery has for a node.
func (r *rig) discover(t *testing.T, p pool) map[string]string {
	t.Helper()
	pod := nvidiaPod(p, "gpu-feature-discovery")
	pod.Spec.Containers[0].Args = []string{"--oneshot", "--no-timestamp", "--use-node-feature-api=false", "--output-file=/mps/labels"}
	r.runToEnd(t, pod)
	file, err := os.ReadFile(r.cluster.Node(p.node).BackingPath(mpsRoot + "/labels"))
	must(t, err)
	labels := map[string]string{}
	for line := range strings.FieldsSeq(string(file)) {
		key, value, _ := strings.Cut(line, "=")
		labels[key] = value
	}
	// It comes from the PCI class in /sys, where the fake GPUs are not.
	delete(labels, "nvidia.com/gpu.mode")
	return labels
}
