package controller

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/plan/preempt"
)

// maxMessage is how many bytes the API allows in the message of an Event.
const maxMessage = 1024

// do takes a step. It returns no error for one that is not taken because its objects have changed,
// or for an eviction that is refused.
func (c *controller) do(ctx context.Context, step preempt.Step) (done bool, err error) {
	if step.Evict != nil && !step.DryRun {
		if waits, err := c.stillWaits(ctx, step); !waits {
			return false, err
		}
	}
	if err = c.write(ctx, step); err == nil {
		c.preemptor.Done(c.now(), step)
		c.report(ctx, step)
		return true, nil
	}
	c.preemptor.Failed(c.now(), step, err, refused(err))
	switch {
	case apierrors.IsConflict(err) || apierrors.IsNotFound(err):
		klog.FromContext(ctx).V(4).Info("The next round will see what has changed", "write", describe(step), "err", err)
	case step.Evict != nil && refused(err):
		klog.FromContext(ctx).Info("An eviction was refused", "victim", klog.KObj(step.Evict), "pod", klog.KObj(step.For), "err", err)
	default:
		return false, fmt.Errorf("%s: %w", describe(step), err)
	}
	return false, nil
}

func describe(step preempt.Step) string {
	switch {
	case step.Evict != nil:
		return "evict pod " + nameOf(step.Evict).String()
	case step.Tolerate != nil:
		return "add a toleration to pod " + nameOf(step.Tolerate).String()
	}
	return "write the reservation of node " + step.Node.Name
}

func (c *controller) stillWaits(ctx context.Context, step preempt.Step) (bool, error) {
	pod, err := c.api.pod(ctx, nameOf(step.For))
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read pod %s: %w", nameOf(step.For), err)
	}
	return pod.UID == step.For.UID && preempt.Waits(pod, step.Node.Name), nil
}

func (c *controller) write(ctx context.Context, step preempt.Step) error {
	switch {
	case step.Write != nil:
		// Whatever the answer is, the write may have happened.
		f := &followed{again: c.now().Add(lookInterval)}
		c.nodes[step.Node.Name], c.outdated = f, true
		written, err := c.api.writeNode(ctx, step.Node, step.Write)
		if err == nil {
			f.node, f.again = written, c.now()
		}
		return err
	case step.Tolerate != nil:
		return c.api.tolerate(ctx, step.Tolerate, step.DryRun)
	case step.Evict != nil:
		return c.api.evict(ctx, step.Evict, step.DryRun)
	}
	return nil
}

// refused says whether the API server would answer the same again. It answers TooManyRequests for a
// disruption budget and for some webhooks, but also, with a time to wait, when it is overloaded.
func refused(err error) bool {
	if apierrors.IsTooManyRequests(err) {
		_, overloaded := apierrors.SuggestsClientDelay(err)
		return !overloaded || apierrors.HasStatusCause(err, policyv1.DisruptionBudgetCause)
	}
	return apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)
}

func (c *controller) report(ctx context.Context, step preempt.Step) {
	if step.Evict != nil && !step.DryRun {
		c.metrics.evictions.WithLabelValues("false").Inc()
		klog.FromContext(ctx).Info("Evicted a pod for one of higher priority", "victim", klog.KObj(step.Evict), "pod", klog.KObj(step.For), "node", klog.KObj(step.Node))
	}
	c.metrics.evictions.WithLabelValues("true").Add(float64(step.WouldEvict))
	for _, result := range step.Results {
		c.metrics.attempts.WithLabelValues(string(result)).Inc()
	}
	for _, e := range step.Events {
		kind := corev1.EventTypeNormal
		if e.Reason == preempt.PreemptionFailed {
			kind = corev1.EventTypeWarning
		}
		about := &corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: e.Pod.Namespace, Name: e.Pod.Name, UID: e.Pod.UID}
		c.events.Event(about, kind, string(e.Reason), strings.ToValidUTF8(e.Message[:min(len(e.Message), maxMessage)], ""))
		klog.FromContext(ctx).Info("Preemption", "reason", e.Reason, "pod", klog.KObj(e.Pod), "message", e.Message)
	}
}
