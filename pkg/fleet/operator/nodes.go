package operator

import (
	"context"
	"fmt"
	"maps"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/rollout"
	"apportion.dev/apportion/pkg/fleet/update"
	"apportion.dev/apportion/pkg/protocol/chartpod"
)

// observeNodes writes the GPUNodes. It returns editable copies of all nodes, and of those the fleet's.
func (r *reconciler) observeNodes(ctx context.Context, plugins, exporters *program, s *snapshot, f *failures) (all, members []*rollout.Node) {
	gpuNodes := map[string]*fleet.GPUNode{}
	for i := range s.gpuNodes.Items {
		gpuNodes[s.gpuNodes.Items[i].Name] = &s.gpuNodes.Items[i]
	}
	for i := range s.nodes.Items {
		node := &s.nodes.Items[i]
		n := editable(node)
		all = append(all, n)
		if !plugins.belongsOn(node) {
			n.CancelUpgrade()
			n.Unprotect()
			if gpuNode := gpuNodes[node.Name]; gpuNode != nil {
				f.ok(r.delete(ctx, gpuNode), "delete GPUNode", node.Name)
			}
			continue
		}
		n.Status = r.writeGPUNode(ctx, node, gpuNodes[node.Name], plugins, exporters, f)
		members = append(members, n)
	}
	return all, members
}

// editable is a copy of a node whose labels, annotations and cordon may be changed.
func editable(node *corev1.Node) *rollout.Node {
	object := *node
	object.Labels, object.Annotations = maps.Clone(node.Labels), maps.Clone(node.Annotations)
	return &rollout.Node{Object: &object}
}

func (r *reconciler) writeNode(ctx context.Context, before *corev1.Node, n *rollout.Node, f *failures) {
	if !maps.Equal(before.Labels, n.Object.Labels) || !maps.Equal(before.Annotations, n.Object.Annotations) || before.Spec.Unschedulable != n.Object.Spec.Unschedulable {
		if !f.ok(client.IgnoreNotFound(r.patch(ctx, before, n.Object.DeepCopy())), "write Node", before.Name) {
			r.doubtful = append(r.doubtful, before)
			return
		}
	}
	for _, e := range n.Events {
		r.record(before, nil, e)
	}
	for _, pod := range n.Evict {
		f.ok(r.evict(ctx, before, pod, n.UIDs[pod], time.Now()), "evict pod", pod.String())
	}
}

// confirmWrites asks the API server which failed writes have taken effect, so that the round waits for
// the cache to show them. The operator may list Nodes, but not get them.
func (r *reconciler) confirmWrites(ctx context.Context) error {
	for _, before := range r.doubtful {
		var now corev1.NodeList
		if err := r.api.List(ctx, &now, client.MatchingFields{metav1.ObjectNameField: before.Name}); err != nil {
			return fmt.Errorf("read Node %s after a failed write: %w", before.Name, err)
		}
		if len(now.Items) == 1 {
			r.wrote(before, &now.Items[0])
		}
	}
	r.doubtful = nil
	return nil
}

func (r *reconciler) record(node *corev1.Node, related client.Object, e rollout.Event) {
	r.events.Eventf(node, related, corev1.EventTypeNormal, string(e.Reason), string(e.Reason), "%s", e.Message)
}

// writeGPUNode adds what a node cannot say itself, which is whether its programs run, and returns the
// status. before is nil if there is no GPUNode yet.
func (r *reconciler) writeGPUNode(ctx context.Context, node *corev1.Node, before *fleet.GPUNode, plugins, exporters *program, f *failures) fleet.GPUNodeStatus {
	object := &fleet.GPUNode{}
	if before != nil {
		object = before.DeepCopy()
	}
	conditions := &object.Status.Conditions
	changed := meta.SetStatusCondition(conditions, pluginCondition(*conditions, plugins.whyNotRunning(node)))
	if exporters == nil {
		changed = meta.RemoveStatusCondition(conditions, fleet.StageExporter) || changed
	} else {
		exporter := fleet.InOrder.Condition(fleet.StageExporter, metav1.ConditionTrue, "")
		if why := exporters.whyNotRunning(node); why != "" {
			exporter = fleet.ExporterNotRunning.Condition(fleet.StageExporter, metav1.ConditionFalse, why)
		}
		changed = meta.SetStatusCondition(conditions, exporter) || changed
	}
	object.Status.Summarize()
	object.SetOwner(node)
	if before == nil {
		f.ok(r.api.Create(ctx, object), "create GPUNode", node.Name)
	} else if changed {
		f.ok(client.IgnoreNotFound(r.patch(ctx, before, object)), "write GPUNode", node.Name)
	}
	return object.Status
}

// pluginCondition is the stage Plugin, given why the plugin's pod does not run. What a plugin has said
// as it ended stands until its successor reports: a pod is ready before it has taken over.
func pluginCondition(conditions []metav1.Condition, why string) metav1.Condition {
	said := meta.FindStatusCondition(conditions, fleet.StagePlugin)
	switch {
	case said != nil && (said.Reason == string(fleet.PluginStopped) || said.Reason == string(fleet.PluginFailed)):
		return *said
	case why != "":
		return fleet.PluginNotRunning.Condition(fleet.StagePlugin, metav1.ConditionUnknown, why)
	case meta.FindStatusCondition(conditions, fleet.StageHardware) == nil:
		return fleet.PluginSilent.Condition(fleet.StagePlugin, metav1.ConditionUnknown, "the kubelet plugin runs but has not reported its status; if this persists, see its log")
	}
	return fleet.InOrder.Condition(fleet.StagePlugin, metav1.ConditionTrue, "")
}

// program is the pods of a DaemonSet and of the DaemonSets derived from it.
type program struct {
	container string
	placement update.Placement
	onNode    map[string][]*corev1.Pod
}

// programOf returns nil without a DaemonSet.
func programOf(set *appsv1.DaemonSet, pods []corev1.Pod) *program {
	if set == nil {
		return nil
	}
	spec := &set.Spec.Template.Spec
	p := &program{container: chartpod.Program(spec).Name, placement: update.PlacementOf(spec), onNode: map[string][]*corev1.Pod{}}
	for i := range pods {
		if pod := &pods[i]; labels.ValidatedSetSelector(set.Spec.Selector.MatchLabels).Matches(labels.Set(pod.Labels)) {
			p.onNode[pod.Spec.NodeName] = append(p.onNode[pod.Spec.NodeName], pod)
		}
	}
	return p
}

// belongsOn says whether the program is on a node, or should be.
func (p *program) belongsOn(node *corev1.Node) bool {
	return len(p.onNode[node.Name]) > 0 || p.placement.Includes(node)
}

// whyNotRunning is empty if the program runs on the node.
func (p *program) whyNotRunning(node *corev1.Node) string {
	return chartpod.WhyNotRunning(node, p.onNode[node.Name], p.container, "kubectl")
}
