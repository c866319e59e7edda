package check

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// starting reports whether Apportion's pods on the node are new and have yet to come up. Until
// they are ready, the operator gives even a healthy node the stage Unknown or Exporter.
func (n *node) starting(within time.Duration) bool {
	early := []string{fleet.StageUnknown, fleet.StagePlugin, fleet.StageSlices, fleet.StageExporter}
	unsettled := slices.Contains(early, n.status.Stage) || n.status.Migration == fleet.MigrationUnknown || len(n.devices) == 0

	return slices.ContainsFunc([]*corev1.Pod{n.plugin, n.exporter}, func(pod *corev1.Pod) bool {
		return pod != nil && time.Since(pod.CreationTimestamp.Time) < within && (unsettled || !ready(pod))
	})
}

// labelDelay is more than a GPUNode needs to show that its Node has just got the off label.
const labelDelay = 5 * time.Second

// awaitsMigration reports whether the device plugin is leaving the one node to check, or may be about to.
func (c *checker) awaitsMigration() bool {
	if c.Node == "" || len(c.nodes) == 0 {
		return false
	}
	phase := c.nodes[0].status.Migration
	return phase == fleet.MigrationSwitching || (phase == fleet.MigrationFenced && time.Since(c.started) < labelDelay)
}

// anyStarting reports whether the check should wait. A kubelet plugin's pod can be ready before its
// GPUNode exists. Without GPUNodes, a few pods are enough to tell whether the installation is new.
func (c *checker) anyStarting(ctx context.Context) (bool, error) {
	if len(c.nodes) > 0 {
		return c.awaitsMigration() || slices.ContainsFunc(c.nodes, func(n *node) bool { return n.starting(c.Timeout) }), nil
	}

	pods, err := c.Client.CoreV1().Pods(c.Namespace).List(ctx, metav1.ListOptions{LabelSelector: daemonSelector, Limit: mostNodes})
	if apierrors.IsForbidden(err) {
		return false, nil // The rows say that no GPU is published, which needs no permission for pods.
	}
	if err != nil {
		return false, readError("Apportion's pods", err)
	}
	return slices.ContainsFunc(pods.Items, func(pod corev1.Pod) bool { return time.Since(pod.CreationTimestamp.Time) < c.Timeout }), nil
}

// awaitNodes reads the nodes until none is starting. After the timeout, the rows say what is wrong.
func (c *checker) awaitNodes(ctx context.Context) (notes []string, err error) {
	for announced := false; ; announced = true {
		c.nodes = nil
		notes, err = c.readNodes(ctx)
		if err != nil {
			return nil, err
		}
		starting, err := c.anyStarting(ctx)
		if err != nil || !starting || time.Since(c.started) >= c.Timeout {
			return notes, err
		}

		if !announced {
			c.say("waiting for Apportion's pods to start, or for the device plugin to leave")
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(nodeInterval):
		}
	}
}
