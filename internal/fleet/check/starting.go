package check

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// starting reports whether Apportion's pods on the node are new and have yet to come up. Until
// they are ready, the operator gives even a healthy node the stage Unknown or Exporter.
func (n *node) starting(within time.Duration) bool {
	early := []string{fleet.StageUnknown, fleet.StagePlugin, fleet.StageSlices, fleet.StageExporter}
	unsettled := slices.Contains(early, n.status.Stage) || n.status.Migration == fleet.MigrationUnknown

	return slices.ContainsFunc([]*corev1.Pod{n.plugin, n.exporter}, func(pod *corev1.Pod) bool {
		return pod != nil && time.Since(pod.CreationTimestamp.Time) < within && (unsettled || !ready(pod))
	})
}

// awaitNodes reads the nodes until none is starting. After the timeout, the rows say what is wrong.
func (c *checker) awaitNodes(ctx context.Context) (notes []string, err error) {
	for announced := false; ; announced = true {
		c.nodes = nil
		notes, err = c.readNodes(ctx)
		i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.starting(c.Timeout) })
		if err != nil || i < 0 || time.Since(c.started) >= c.Timeout {
			return notes, err
		}

		if !announced {
			c.say("waiting for Apportion's pods to start on %s", c.nodes[i].name)
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(nodeInterval):
		}
	}
}
