package fence

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/ownership"
)

// paused is the prefix of the value of [fleet.LabelDevicePlugin] while NVIDIA's GPU operator
// changes the driver or the MIG layout.
const paused = "paused-for-"

// Cluster is what the API server says about the node.
type Cluster struct {
	// Node is nil if it is not known.
	Node *corev1.Node
	// Pods are all pods of the node; nil if they are not followed, or not known.
	Pods []*corev1.Pod
	// Problem says why Node or Pods may be missing or stale; empty if they are not.
	Problem string
}

// pod returns the name of the pod with a UID, and whether it may be running.
func (c Cluster) pod(uid string) (name string, alive bool) {
	for _, pod := range c.Pods {
		if string(pod.UID) == uid {
			return pod.Namespace + "/" + pod.Name, !ownership.HasEnded(pod)
		}
	}
	return uid, false
}

// plugin says why a device plugin is about to come, if one is. After a reboot its pod may wait
// for minutes before it registers.
func (c Cluster) plugin() string {
	if c.Node != nil && c.Node.Annotations[fleet.AnnotationFence] == "true" {
		return "the Node has the annotation " + fleet.AnnotationFence
	}
	for _, pod := range c.Pods {
		// Any user can give a pod such a name, but not this folder of the host.
		registers := slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
			return v.HostPath != nil && path.Base(v.HostPath.Path) == "device-plugins"
		})
		if registers && pluginPod.MatchString(pod.Name) && !ownership.HasEnded(pod) {
			return fmt.Sprintf("the device plugin's pod %s/%s is on the node", pod.Namespace, pod.Name)
		}
	}
	return ""
}

var pluginPod = regexp.MustCompile(`nvidia-(gpu-)?device-plugin`)

// observe joins all sources. The caller holds w.mu.
func (w *Watcher) observe(ctx context.Context) Observation {
	cluster := w.o.Cluster()
	var readErr error
	w.checkpoint, readErr = readCheckpoint(w.o.DevicePluginsDir)
	given, registered, parseErr := parseCheckpoint(w.checkpoint)
	socket, socketErr := listeningPlugin(w.o.DevicePluginsDir)
	listed, offered, kubeletErr := askKubelet(ctx, w.o.PodResourcesSocket)

	seen := Observation{Plugin: cluster.plugin(), Registered: registered, Holders: Holders{}, Problem: cluster.Problem}
	if offered {
		seen.Plugin = cmp.Or(seen.Plugin, "a device plugin offers GPUs to the kubelet")
	} else if socket != "" {
		seen.Plugin = cmp.Or(seen.Plugin, "a device plugin listens on "+socket)
	}
	if cluster.Node != nil && strings.HasPrefix(cluster.Node.Labels[fleet.LabelDevicePlugin], paused) {
		seen.Paused = "the GPU operator has only paused the device plugin"
	}
	// Without a trace of a device plugin, the kubelet has nothing to add.
	if kubeletErr != nil && (registered || len(given) > 0) {
		seen.Problem = fmt.Sprintf("ask the kubelet at %s: %v", w.o.PodResourcesSocket, kubeletErr)
	}
	if err := cmp.Or(readErr, parseErr, socketErr); err != nil {
		seen.Problem = fmt.Sprintf("read %s: %v", w.o.DevicePluginsDir, err)
	}

	maps.Copy(seen.Holders, listed)
	for uid, ids := range given {
		nobodyKnows := cluster.Pods == nil && kubeletErr != nil
		if name, alive := cluster.pod(uid); alive || nobodyKnows {
			seen.Holders.add(name, ids...)
		}
	}
	for uid, gpus := range w.running {
		name, _ := cluster.pod(uid)
		seen.Holders.add(name, gpus...)
	}
	return seen
}

// podCgroup matches a pod's folder in /proc/PID/cgroup: "pod<UID>", with "_" for "-" under
// systemd. The UID of a static pod has no dashes.
var podCgroup = regexp.MustCompile(`[/-]pod([0-9a-f_-]{32,36})[/.]`)

// podsOf maps the UIDs of the pods that processes are in to the processes' GPUs. Processes of
// the host, such as a display server, hold nothing.
func podsOf(proc fs.FS, processes map[string][]int) Holders {
	pods := Holders{}
	for gpu, pids := range processes {
		for _, pid := range pids {
			cgroups, err := fs.ReadFile(proc, strconv.Itoa(pid)+"/cgroup")
			if err != nil {
				continue // It has ended.
			}
			if match := podCgroup.FindSubmatch(cgroups); match != nil {
				pods.add(strings.ReplaceAll(string(match[1]), "_", "-"), gpu)
			}
		}
	}
	return pods
}
