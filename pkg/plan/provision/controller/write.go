package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

var (
	nodes = corev1.SchemeGroupVersion.WithResource("nodes")
	pods  = corev1.SchemeGroupVersion.WithResource("pods")
)

// maxNote is how many bytes the API allows in the note of an Event.
const maxNote = 1024

type fields = map[string]any

func (c *controller) doAll(ctx context.Context, steps []provision.Step) error {
	if len(steps) == 0 {
		return nil
	}
	// A failure is stored before its NodeClaim goes. If it cannot be, the machine must go all the same.
	errs := []error{c.store.write(ctx)}
	for _, step := range steps {
		switch err := c.do(ctx, step); {
		case err == nil:
			c.provisioner.Done(step)
			c.tell(ctx, c.withKarpentersWords(ctx, step))
			c.metrics.bound.Add(float64(step.Bound))
		case apierrors.IsConflict(err) || apierrors.IsNotFound(err):
			c.provisioner.Outdated()
			klog.FromContext(ctx).V(4).Info("The next round will see what has changed", "err", err)
		case refused(err):
			if event, told := c.provisioner.Refused(step, err); told {
				c.tell(ctx, event)
				continue
			}
			fallthrough
		default:
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// refused says whether the API server would answer the same again.
func refused(err error) bool {
	return apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)
}

// withKarpentersWords returns a step's Event, with the warning that Karpenter left on a lost NodeClaim.
func (c *controller) withKarpentersWords(ctx context.Context, step provision.Step) provision.Event {
	if step.Lost == nil {
		return step.Event
	}
	if last := c.lastWarning(ctx, step.Lost.Name); last != nil {
		step.Event.Message += ". Karpenter: " + last.Message
	}
	return step.Event
}

// cloudErrors returns [provision.Cluster.CloudErrors]. Without one, a launch is judged more strictly.
func (c *controller) cloudErrors(ctx context.Context, claims []*karpenterv1.NodeClaim) map[string]string {
	all := map[string]string{}
	for _, name := range c.provisioner.Abandoned(claims) {
		if last := c.lastWarning(ctx, name); last != nil && last.Reason == "AsyncProvisioningError" {
			all[name] = last.Message
		}
	}
	return all
}

// lastWarning returns Karpenter's about a NodeClaim, nil if none can be read.
func (c *controller) lastWarning(ctx context.Context, claim string) *corev1.Event {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	// Events of objects without a namespace are kept in "default".
	events, err := c.typed.CoreV1().Events(metav1.NamespaceDefault).List(ctx, metav1.ListOptions{
		FieldSelector: "type=Warning,involvedObject.kind=NodeClaim,involvedObject.name=" + claim,
	})
	if err != nil {
		klog.FromContext(ctx).Error(err, "Karpenter's Events cannot be read", "nodeClaim", klog.KRef("", claim))
		return nil
	}
	events.Items = slices.DeleteFunc(events.Items, func(e corev1.Event) bool { return e.Source.Component != "karpenter" })
	if len(events.Items) == 0 {
		return nil
	}
	return new(slices.MaxFunc(events.Items, func(a, b corev1.Event) int { return a.LastTimestamp.Compare(b.LastTimestamp.Time) }))
}

func (c *controller) do(ctx context.Context, step provision.Step) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	if node := step.Untaint; node != nil {
		// The resource version ensures that a taint that someone else just added is not lost.
		taints := slices.DeleteFunc(slices.Clone(node.Spec.Taints), func(t corev1.Taint) bool { return t.Key == step.Taint })
		if err := c.patch(ctx, nodes, "", node.Name, fields{"metadata": fields{"resourceVersion": node.ResourceVersion}, "spec": fields{"taints": taints}}); err != nil {
			return err
		}
	}
	switch {
	case step.Create != nil:
		return c.create(ctx, step.Create)
	case step.Nominate != nil:
		return c.patch(ctx, karpenterv1.NodeClaims, "", step.Nominate.Name, fields{"metadata": fields{"annotations": step.Nominate.Annotations}})
	case step.Tolerate != nil:
		// Without the resource version, a list that lacks a newer toleration would look like a refusal.
		pod := step.Tolerate
		return c.patch(ctx, pods, pod.Namespace, pod.Name, fields{"metadata": fields{"uid": pod.UID, "resourceVersion": pod.ResourceVersion}, "spec": fields{"tolerations": pod.Spec.Tolerations}})
	case step.Release != nil:
		return c.release(ctx, step.Release)
	case step.Delete != nil:
		if err := c.dynamic.Resource(karpenterv1.NodeClaims).Delete(ctx, step.Delete.Name, *metav1.NewPreconditionDeleteOptions(string(step.Delete.UID))); err != nil {
			return fmt.Errorf("delete NodeClaim %s: %w", step.Delete.Name, err)
		}
	}
	return nil
}

func (c *controller) create(ctx context.Context, claim *karpenterv1.NodeClaim) error {
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(claim)
	if err == nil {
		_, err = c.dynamic.Resource(karpenterv1.NodeClaims).Create(ctx, &unstructured.Unstructured{Object: content}, metav1.CreateOptions{})
	}
	if err != nil {
		return fmt.Errorf("create NodeClaim %s: %w", claim.Name, err)
	}
	return nil
}

// release unmarks the NodeClaim last, so that a restart in between comes back to it.
func (c *controller) release(ctx context.Context, claim *karpenterv1.NodeClaim) error {
	annotations := fields{provision.PodsAnnotation: nil}
	if claim.Annotations[provision.KeepAnnotation] == "" {
		annotations[simulate.DoNotDisrupt] = nil
	}
	unmark := fields{"metadata": fields{"labels": fields{provision.ReservedLabel: nil}, "annotations": annotations}}
	err := c.patch(ctx, nodes, "", claim.Status.NodeName, unmark)
	if refused(err) {
		// AKS protects the labels that a node was launched with. Nothing reads this one on a node.
		klog.FromContext(ctx).Info("The node keeps a label", "node", claim.Status.NodeName, "label", provision.ReservedLabel, "err", err)
		err = c.patch(ctx, nodes, "", claim.Status.NodeName, fields{"metadata": fields{"annotations": annotations}})
	}
	if err != nil {
		return err
	}
	return c.patch(ctx, karpenterv1.NodeClaims, "", claim.Name, unmark)
}

func (c *controller) patch(ctx context.Context, resource schema.GroupVersionResource, namespace, name string, patch fields) error {
	data, err := json.Marshal(patch)
	if err == nil {
		_, err = c.dynamic.Resource(resource).Namespace(namespace).Patch(ctx, name, types.MergePatchType, data, metav1.PatchOptions{})
	}
	if err != nil {
		return fmt.Errorf("patch %s %s: %w", resource.Resource, klog.KRef(namespace, name), err)
	}
	return nil
}

func (c *controller) tell(ctx context.Context, e provision.Event) {
	if e.Reason == "" {
		return
	}
	kind := corev1.EventTypeNormal
	if slices.Contains(provision.WarningReasons, e.Reason) {
		kind = corev1.EventTypeWarning
	}
	var about []klog.ObjectRef
	for _, object := range e.About {
		about = append(about, klog.KRef(object.Namespace, object.Name))
		c.events.Event(&object, kind, string(e.Reason), strings.ToValidUTF8(e.Message[:min(len(e.Message), maxNote)], ""))
	}
	c.metrics.events.WithLabelValues(string(e.Reason)).Inc()
	klog.FromContext(ctx).Info("Provisioning", "reason", e.Reason, "message", e.Message, "about", about)
}
