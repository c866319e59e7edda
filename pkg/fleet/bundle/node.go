package bundle

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

const pluginContainer = "plugin"

// chooseNodes returns up to MaxNodes: first those with a problem, last those without GPUs.
func chooseNodes(gpuNodes []fleet.GPUNode, pods []corev1.Pod) []string {
	const problem, ready, noGPUs = 0, 1, 2
	rank := map[string]int{}
	for _, node := range gpuNodes {
		switch s := node.Status; {
		case s.BlockedBy == string(fleet.NoGPUs):
			rank[node.Name] = noGPUs
		case s.Stage == fleet.StageReady && s.HealthyGPUs == s.GPUs:
			rank[node.Name] = ready
		default:
			rank[node.Name] = problem
		}
	}
	// A plugin that has died cannot say so in its GPUNode.
	for _, pod := range pods {
		_, known := rank[pod.Spec.NodeName]
		waiting := slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.State.Running == nil })
		if isDaemon(pod) && pod.Spec.NodeName != "" && (!known || waiting) {
			rank[pod.Spec.NodeName] = problem
		}
	}
	names := slices.SortedFunc(maps.Keys(rank), func(a, b string) int { return cmp.Or(cmp.Compare(rank[a], rank[b]), cmp.Compare(a, b)) })
	return names[:min(len(names), MaxNodes)]
}

func (c Cluster) nodeFiles(name string, pods []corev1.Pod) []File {
	dir := path.Join("nodes", name)
	return []File{
		object(path.Join(dir, "node.yaml"), func(ctx context.Context) (*corev1.Node, error) {
			node, err := c.Client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				return nil, err
			}
			return new(redactNode(*node)), nil
		}),
		object(path.Join(dir, "resourceslices.yaml"), func(ctx context.Context) ([]resourceapi.ResourceSlice, error) {
			list, err := c.Client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{
				FieldSelector: fields.OneTermEqualSelector(resourceapi.ResourceSliceSelectorNodeName, name).String(),
			})
			if err != nil {
				return nil, err
			}
			return each(list.Items, func(s resourceapi.ResourceSlice) resourceapi.ResourceSlice {
				s.ObjectMeta = metadata(s.ObjectMeta)
				return s
			}), nil
		}),
		{path.Join(dir, "inventory.yaml"), func(ctx context.Context) ([]byte, error) { return c.inventory(ctx, name, pods) }},
	}
}

// inventory has the plugin's container read the node's GPUs, with the NVIDIA driver that the
// plugin uses.
func (c Cluster) inventory(ctx context.Context, node string, pods []corev1.Pod) ([]byte, error) {
	for _, pod := range pods {
		i := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == pluginContainer })
		if i < 0 || pod.Spec.NodeName != node || pod.Status.Phase != corev1.PodRunning {
			continue
		}
		command := []string{"/usr/bin/apportion", "inventory", "--output=yaml"}
		for _, arg := range pod.Spec.Containers[i].Args {
			if root, ok := strings.CutPrefix(arg, "--container-driver-root="); ok {
				command = append(command, "--driver-root="+root)
			} else if strings.HasPrefix(arg, "--nvml-library=") {
				command = append(command, arg)
			}
		}
		return c.Exec(ctx, &pod, pluginContainer, command)
	}
	return nil, errors.New("no pod of the plugin runs on the node")
}

// logs are those of a pod's containers that have started, and of their last run if they have
// restarted.
func (c Cluster) logs(pod corev1.Pod) []File {
	var files []File
	add := func(container, suffix string, previous bool) {
		files = append(files, File{path.Join("logs", pod.Namespace, pod.Name, container+suffix), func(ctx context.Context) ([]byte, error) {
			return c.Client.CoreV1().Pods(pod.Namespace).GetLogs(pod.Name, &corev1.PodLogOptions{
				Container: container, Previous: previous, TailLines: new(int64(LogLines)), LimitBytes: new(int64(maxBytes)),
			}).DoRaw(ctx)
		}})
	}
	containers := slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
	for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if !slices.ContainsFunc(containers, func(c corev1.Container) bool { return c.Name == status.Name && isOurs(c) }) {
			continue
		}
		if status.State.Waiting == nil {
			add(status.Name, ".log", false)
		}
		if status.LastTerminationState.Terminated != nil {
			add(status.Name, ".previous.log", true)
		}
	}
	return files
}
