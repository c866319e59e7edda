package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/protocol/chartpod"
	"apportion.dev/apportion/pkg/protocol/drivername"
)

// PluginSelector is the label selector of the plugin's pods. Other drivers may use the same label.
const PluginSelector = "app.kubernetes.io/component=kubelet-plugin"

const pluginContainer = "plugin"

// correctedByPods returns copies of the GPUNodes, by name, corrected by what the plugin's pods show: a
// plugin that was killed leaves its last status behind. A node that has such a pod and no GPUNode
// gets one. pods are the plugin's.
func correctedByPods(gpuNodes []fleet.GPUNode, nodes []corev1.Node, pods []corev1.Pod, now time.Time, kubectl string) []fleet.GPUNode {
	byName, podsOn, nodeOf := map[string]*fleet.GPUNode{}, map[string][]*corev1.Pod{}, map[string]*corev1.Node{}
	for i := range nodes {
		nodeOf[nodes[i].Name] = &nodes[i]
	}
	for i := range pods {
		if pod := &pods[i]; nodeOf[pod.Spec.NodeName] != nil {
			podsOn[pod.Spec.NodeName] = append(podsOn[pod.Spec.NodeName], pod)
			byName[pod.Spec.NodeName] = &fleet.GPUNode{Name: pod.Spec.NodeName}
		}
	}
	for i := range gpuNodes {
		byName[gpuNodes[i].Name] = gpuNodes[i].DeepCopy()
	}
	var checked []fleet.GPUNode
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		checkPlugin(&byName[name].Status, cmp.Or(nodeOf[name], &corev1.Node{}), podsOn[name], now, kubectl)
		checked = append(checked, *byName[name])
	}
	return checked
}

// driverNameOf is that of the plugin's newest pod, empty if there is none. pods are the plugin's.
func driverNameOf(pods []corev1.Pod) string {
	newest := &corev1.Pod{}
	for i := range pods {
		if pod := &pods[i]; drivername.OfPlugin(&pod.Spec) != "" && !pod.CreationTimestamp.Before(&newest.CreationTimestamp) {
			newest = pod
		}
	}
	return drivername.OfPlugin(&newest.Spec)
}

func checkPlugin(s *fleet.GPUNodeStatus, node *corev1.Node, pods []*corev1.Pod, now time.Time, kubectl string) {
	problem, found := pluginProblem(s, node, pods, now, kubectl)
	if !found {
		return
	}
	if c := meta.FindStatusCondition(s.Conditions, fleet.StagePlugin); c == nil {
		s.Conditions = append(s.Conditions, problem)
	} else if c.Reason == string(fleet.PluginFailed) || c.Reason == string(fleet.PluginStopped) {
		// The plugin's own report has the cause.
		c.Message += "; " + problem.Message
	} else if c.Reason != problem.Reason || c.Message != problem.Message {
		*c = problem
	}
	s.Summarize()
}

func pluginProblem(s *fleet.GPUNodeStatus, node *corev1.Node, pods []*corev1.Pod, now time.Time, kubectl string) (metav1.Condition, bool) {
	if hardware := meta.FindStatusCondition(s.Conditions, fleet.StageHardware); len(pods) == 0 && hardware != nil && hardware.Reason == string(fleet.NoGPUs) {
		return metav1.Condition{}, false // It needs no plugin.
	}
	if why := chartpod.WhyNotRunning(node, pods, pluginContainer, kubectl); why != "" {
		return fleet.PluginNotRunning.Condition(fleet.StagePlugin, metav1.ConditionUnknown, why), true
	}
	if !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return !chartpod.Crashing(pod, now) }) {
		return fleet.PluginFailed.Condition(fleet.StagePlugin, metav1.ConditionFalse, fmt.Sprintf(
			"a container of its pod exited again in the last %.0f minutes and may be in a crash loop; see %s logs --previous --all-containers -n %s %s",
			chartpod.SettleTime.Minutes(), kubectl, pods[0].Namespace, pods[0].Name)), true
	}
	if meta.FindStatusCondition(s.Conditions, fleet.StageHardware) == nil {
		return fleet.PluginSilent.Condition(fleet.StagePlugin, metav1.ConditionUnknown, "the kubelet plugin runs but has not reported its status; if this persists, see its log"), true
	}
	return metav1.Condition{}, false
}
