package check

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// sharedByMemory reports whether a share that is requested in limits can get the device.
func sharedByMemory(n *node, d device) bool {
	shares := d.Capacity[devicemodel.CapacityShares].Value
	return d.whole() && shares.Value() > 1 && devicemodel.ScaleOf(&d.Device, n.driver).Replicas == 0
}

// limits sends a request in limits through the API server and the webhook, as a dry run. It needs no free GPU.
func (c *checker) limits(ctx context.Context) (Row, error) {
	const advice = `run "apportion doctor", and see docs/troubleshooting.md#pod-is-not-created`
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.plugin != nil })
	if i < 0 {
		return skipped("", "no GPU node has a plugin pod"), nil
	}

	// The webhook rejects a share where none is offered, but never a partition.
	n := c.nodes[i]
	name := gpurequest.PartitionMemory
	if slices.ContainsFunc(n.devices, func(d device) bool { return sharedByMemory(n, d) }) {
		name = gpurequest.ShareMemory
	}
	pod := newPod(Limits, target{node: n}, "apportion-check-limits", c.Timeout)
	pod.Spec.ResourceClaims = nil
	pod.Spec.Containers[0].Resources.Claims = nil
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{name: resource.MustParse("1Gi")}

	pods := c.Client.CoreV1().Pods(pod.Namespace)
	admitted, err := pods.Create(ctx, pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	if err != nil {
		return failed(advice, "a pod with %s was rejected: %v", name, err), nil
	}
	if len(admitted.Spec.ResourceClaims) > 0 {
		return passed("in a dry run, the webhook converted %s to a claim", name), nil
	}

	const instance = "app.kubernetes.io/instance"
	webhooks, err := pods.List(ctx, metav1.ListOptions{LabelSelector: labelComponent + "=webhook," + instance + "=" + n.plugin.Labels[instance]})
	if err != nil {
		return Row{}, readError("the webhook's pods", err)
	}
	if len(webhooks.Items) == 0 {
		return skipped("", "webhook.enabled is not set"), nil
	}
	return failed("apply the chart again, to restore its MutatingWebhookConfiguration", "the API server did not call the webhook for %s", name), nil
}
