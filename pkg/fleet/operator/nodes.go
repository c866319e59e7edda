package operator

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/daemonsets"
	"apportion.dev/apportion/pkg/fleet/rollout"
)

// advanceNodes writes the GPUNodes and Nodes, and returns the fleet's nodes. Nodes keep their
// profiles while the spec is not valid, as the DaemonSets of new profiles would be missing.
func (r *reconciler) advanceNodes(ctx context.Context, spec fleet.GPUFleetSpec, valid bool, s *snapshot, f *failures) ([]*rollout.Node, rollout.Progress) {
	templates := r.options.Templates.For(spec)
	plugins, exporters := programOf(templates.Plugin, s.pods.Items), programOf(templates.Exporter, s.pods.Items)
	gpuNodes := map[string]*fleet.GPUNode{}
	for i := range s.gpuNodes.Items {
		gpuNodes[s.gpuNodes.Items[i].Name] = &s.gpuNodes.Items[i]
	}
	var all, members []*rollout.Node
	for i := range s.nodes.Items {
		node := &s.nodes.Items[i]
		n := editable(node)
		all = append(all, n)
		if !plugins.belongsOn(ctx, node) {
			n.CancelUpgrade()
			if gpuNode := gpuNodes[node.Name]; gpuNode != nil {
				f.ok(r.delete(ctx, gpuNode), "delete GPUNode", node.Name)
			}
			continue
		}
		n.Status = r.writeGPUNode(ctx, node, gpuNodes[node.Name], plugins, exporters, f)
		if valid && len(spec.Profiles) > 0 {
			metav1.SetMetaDataLabel(&n.Object.ObjectMeta, fleet.LabelProfile, daemonsets.ProfileOf(spec.Profiles, node.Labels))
		}
		members = append(members, n)
	}
	progress := rollout.Step(spec, members, time.Now())
	for i, n := range all {
		r.writeNode(ctx, &s.nodes.Items[i], n, f)
	}
	return members, progress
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
			return
		}
	}
	for _, e := range n.Events {
		r.record(before, nil, e)
	}
	for _, pod := range n.Evict {
		f.ok(r.evict(ctx, before, pod), "evict pod", pod.String())
	}
}

func (r *reconciler) record(node *corev1.Node, related client.Object, e rollout.Event) {
	r.events.Eventf(node, related, corev1.EventTypeNormal, string(e.Reason), string(e.Reason), "%s", e.Message)
}

// evict evicts a pod if it is on the node: a GPUNode is written by its node, which must not be able
// to have any pod of the cluster evicted.
func (r *reconciler) evict(ctx context.Context, node *corev1.Node, name types.NamespacedName) error {
	var pod corev1.Pod
	if err := r.api.Get(ctx, name, &pod); err != nil || pod.Spec.NodeName != node.Name || pod.DeletionTimestamp != nil {
		return client.IgnoreNotFound(err)
	}
	err := r.evictions.Post().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).SubResource("eviction").
		Body(&policyv1.Eviction{
			TypeMeta:      metav1.TypeMeta{APIVersion: "policy/v1", Kind: "Eviction"},
			ObjectMeta:    metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name},
			DeleteOptions: metav1.NewPreconditionDeleteOptions(string(pod.UID)),
		}).
		MaxRetries(0). // A refusal may ask for a retry after 10 seconds, which would hold up all nodes.
		Do(ctx).Error()
	if apierrors.IsTooManyRequests(err) {
		klog.FromContext(ctx).V(2).Info("A disruption budget keeps a pod from being evicted", "pod", name)
		return nil
	}
	if err == nil {
		r.record(node, &pod, rollout.Event{Reason: fleet.HolderEvicted, Message: fmt.Sprintf("Pod %s held a GPU past the deadline", name)})
	}
	return client.IgnoreNotFound(err)
}

// writeGPUNode adds what a node cannot say itself, which is whether its programs run, and returns the
// status. before is nil if there is no GPUNode yet.
func (r *reconciler) writeGPUNode(ctx context.Context, node *corev1.Node, before *fleet.GPUNode, plugins, exporters *program, f *failures) fleet.GPUNodeStatus {
	object := &fleet.GPUNode{}
	if before != nil {
		object = before.DeepCopy()
	}
	conditions := &object.Status.Conditions
	plugin := fleet.InOrder.Condition(fleet.StagePlugin, metav1.ConditionTrue, "")
	if why := plugins.whyNotRunning(node); why != "" {
		plugin = fleet.PluginNotRunning.Condition(fleet.StagePlugin, metav1.ConditionUnknown, why)
	} else if meta.FindStatusCondition(*conditions, fleet.StageHardware) == nil {
		plugin = fleet.PluginSilent.Condition(fleet.StagePlugin, metav1.ConditionUnknown, "the plugin runs but has not reported; if that lasts, see its log")
	}
	changed := meta.SetStatusCondition(conditions, plugin)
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

// program is the pods of a DaemonSet and of the DaemonSets derived from it.
type program struct {
	spec     *corev1.PodSpec
	affinity nodeaffinity.RequiredNodeAffinity
	onNode   map[string][]*corev1.Pod
}

// programOf returns nil without a DaemonSet.
func programOf(set *appsv1.DaemonSet, pods []corev1.Pod) *program {
	if set == nil {
		return nil
	}
	spec := &set.Spec.Template.Spec
	p := &program{spec: spec, affinity: nodeaffinity.GetRequiredNodeAffinity(&corev1.Pod{Spec: *spec}), onNode: map[string][]*corev1.Pod{}}
	for i := range pods {
		if pod := &pods[i]; labels.ValidatedSetSelector(set.Spec.Selector.MatchLabels).Matches(labels.Set(pod.Labels)) {
			p.onNode[pod.Spec.NodeName] = append(p.onNode[pod.Spec.NodeName], pod)
		}
	}
	return p
}

// belongsOn says whether the program is on a node, or should be.
func (p *program) belongsOn(ctx context.Context, node *corev1.Node) bool {
	if len(p.onNode[node.Name]) > 0 {
		return true
	}
	// An affinity that cannot be parsed matches no node, and applying the DaemonSet says why.
	matches, _ := p.affinity.Match(node)
	_, repelled := scheduling.FindMatchingUntoleratedTaint(klog.FromContext(ctx), node.Spec.Taints, p.spec.Tolerations, func(t *corev1.Taint) bool {
		// Kubernetes' own taints mark transient states of a node.
		return t.Effect != corev1.TaintEffectPreferNoSchedule && !strings.HasPrefix(t.Key, "node.kubernetes.io/")
	}, true)
	return matches && !repelled
}

// whyNotRunning is empty if the program runs on the node.
func (p *program) whyNotRunning(node *corev1.Node) string {
	if len(node.Status.Conditions) == 0 || node.Status.Conditions[0].Status != corev1.ConditionTrue {
		return "the Node is not ready; see whether its kubelet runs and reaches the API server"
	}
	var reasons []string
	for _, pod := range p.onNode[node.Name] {
		state := "not ready"
		for _, c := range pod.Status.ContainerStatuses {
			switch {
			case c.Name != p.spec.Containers[0].Name:
			case c.Ready:
				return ""
			case c.State.Waiting != nil:
				state = "in " + c.State.Waiting.Reason
			}
		}
		reasons = append(reasons, fmt.Sprintf("its pod is %s; see kubectl describe pod -n %s %s", state, pod.Namespace, pod.Name))
	}
	if len(reasons) == 0 {
		return "it has no pod on the node; see the Events of its DaemonSet and of pending pods"
	}
	return slices.Min(reasons)
}
