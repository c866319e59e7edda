package preflight

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/protocol/migmanager"
)

// selectedLabels finds the workloads that lose their nodes when a migration or a claim turns off a label.
func (c *cluster) selectedLabels() []Finding {
	// Until the operator migrates a node, its kubelet plugin writes the default label.
	off := []fleet.NodeLabel{defaultOffLabel, ptr.Deref(c.chosenOffLabel(), c.suitableOffLabel())}
	if c.mayPartition() {
		off = append(off, fleet.NodeLabel{Key: migmanager.Label, Value: "false"})
	}
	changing := slices.DeleteFunc(slices.Clone(c.gpuNodes), func(node *corev1.Node) bool { return isKept(node) || isUnusable(node) })

	var findings []Finding
	for _, label := range slices.Compact(off) {
		findings = append(findings, found(MigrationBlocker, append(c.daemonSetsNeeding(label, changing), c.podsNeeding(label, changing)...),
			fmt.Sprintf("These workloads select nodes by the label %s, which changes when a node is migrated or serves a claim. A DaemonSet's pod is then deleted, and other pods cannot return to the node.", label.Key),
			"Select nvidia.com/gpu.present=true instead.")...)
	}
	return findings
}

// mayPartition is false where partitions are known to be off. The MIG Manager then keeps its label.
func (c *cluster) mayPartition() bool {
	if installation, err := c.installation(); err == nil && installation != nil && installation.NoPartitions {
		return false
	}
	return !slices.Contains(c.turnedOff(), partitionsEnabled)
}

// daemonSetsNeeding leaves out those that only avoid the label's new value, which is how an administrator
// makes a DaemonSet leave with the device plugin.
func (c *cluster) daemonSetsNeeding(off fleet.NodeLabel, nodes []*corev1.Node) []string {
	var names []string
	for i := range c.DaemonSets {
		set := &c.DaemonSets[i]
		if !namesLabel(&set.Spec.Template.Spec, off.Key) || isMeantToLeave(set) {
			continue
		}

		runs := runsOn(set)
		if slices.ContainsFunc(nodes, func(node *corev1.Node) bool {
			unlabeled := withLabel(node, off)
			delete(unlabeled.Labels, off.Key)
			return loses(runs, node, off) && !runs(unlabeled)
		}) {
			names = append(names, ref("DaemonSet", set))
		}
	}
	return names
}

// podsNeeding leaves out the pods that run on a node that keeps the device plugin, or may wait for one.
func (c *cluster) podsNeeding(off fleet.NodeLabel, nodes []*corev1.Node) []string {
	var names []string
	for i := range c.Pods {
		pod := &c.Pods[i]
		if !namesLabel(&pod.Spec, off.Key) || isDaemonPod(pod) || pod.DeletionTimestamp != nil {
			continue
		}

		selected := selects(&pod.Spec)
		needsNode := pod.Spec.NodeName == "" && !slices.ContainsFunc(c.kept, selected)
		if slices.ContainsFunc(nodes, func(node *corev1.Node) bool {
			return (needsNode || node.Name == pod.Spec.NodeName) && loses(selected, node, off)
		}) {
			names = append(names, ref("Pod", pod))
		}
	}
	return names
}

// loses reports whether a node is selected only until it gets a label.
func loses(selected func(*corev1.Node) bool, node *corev1.Node, off fleet.NodeLabel) bool {
	return selected(node) && !selected(withLabel(node, off))
}

// companions matches the names and images of the programs that the labels exist to remove.
var companions = regexp.MustCompile(`nvidia/k8s-device-plugin|gpu-feature-discovery|mig-manager`)

// isMeantToLeave is true for device plugins, their companions and the GPU Operator's DaemonSets.
func isMeantToLeave(set *appsv1.DaemonSet) bool {
	if owner := metav1.GetControllerOfNoCopy(set); owner != nil && strings.HasPrefix(owner.APIVersion, "nvidia.com/") {
		return true
	}
	if isDevicePlugin(set) || isMPSDaemon(set) || companions.MatchString(set.Name) {
		return true
	}
	return slices.ContainsFunc(set.Spec.Template.Spec.Containers, func(c corev1.Container) bool { return companions.MatchString(c.Image) })
}

func isDaemonPod(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner != nil && owner.Kind == "DaemonSet"
}

// namesLabel reports whether a pod's node selector or required node affinity has one of the keys.
func namesLabel(pod *corev1.PodSpec, keys ...string) bool {
	affinity := ptr.Deref(ptr.Deref(pod.Affinity, corev1.Affinity{}).NodeAffinity, corev1.NodeAffinity{})
	for _, term := range ptr.Deref(affinity.RequiredDuringSchedulingIgnoredDuringExecution, corev1.NodeSelector{}).NodeSelectorTerms {
		if slices.ContainsFunc(term.MatchExpressions, func(r corev1.NodeSelectorRequirement) bool { return slices.Contains(keys, r.Key) }) {
			return true
		}
	}
	return slices.ContainsFunc(keys, labels.Set(pod.NodeSelector).Has)
}
