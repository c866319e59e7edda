package helmhook

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"apportion.dev/apportion/pkg/protocol/reservation"
)

// ReleaseNodes runs after Helm has turned preemption off. It waits for the operator that preempted to
// stop, which would reserve the nodes again, and takes its taints and records off all nodes.
func (r Release) ReleaseNodes(ctx context.Context) error {
	err := r.awaitPods(ctx, "the operator", client.MatchingLabels{labelInstance: r.Name}, client.HasLabels{reservation.OperatorLabel})
	if err != nil {
		return err
	}
	var nodes corev1.NodeList
	if err := r.API.List(ctx, &nodes); err != nil {
		return fmt.Errorf("list Nodes: %w", err)
	}
	var errs []error
	for i := range nodes.Items {
		if node := &nodes.Items[i]; reservation.Marked(node) {
			errs = append(errs, r.releaseNode(ctx, node.Name))
		}
	}
	return errors.Join(errs...)
}

func (r Release) releaseNode(ctx context.Context, name string) error {
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		var node corev1.Node
		if err := r.API.Get(ctx, client.ObjectKey{Name: name}, &node); err != nil {
			return err
		}
		patch, err := reservation.Patch(&node, reservation.Release(&node))
		if err != nil {
			return err
		}
		return r.API.Patch(ctx, &node, client.RawPatch(types.MergePatchType, patch))
	})
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("release node %s: %w; apportion doctor prints the commands for it", name, err)
	}
	klog.FromContext(ctx).Info("Released a node that preemption had reserved", "node", name)
	return nil
}
