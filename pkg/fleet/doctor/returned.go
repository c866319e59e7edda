package doctor

import (
	"context"
	"slices"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/rollout"
)

// checkReturnedNodes names the label that the way back leaves on a node. That label is a problem only
// if it is certain that the node waits for a device plugin which will not come.
func (c *cluster) checkReturnedNodes(ctx context.Context) (Findings, error) {
	var found Findings
	var unserved []string
	for _, node := range c.nodes {
		if node.Labels[fleet.LabelMigrate] != "false" {
			continue
		}
		found.warnOfNode(node.Name, "The label "+fleet.LabelMigrate+"=false keeps this node with the device plugin, and Apportion's operator reverts its migration; to migrate the node, run "+c.removeMigrateLabel(node.Name))

		isEmptied := func(n fleet.GPUNode) bool {
			return n.Name == node.Name && n.Status.Migration == fleet.MigrationReturning && len(n.Status.Blockers) == 0
		}
		if rollout.ReturnIsOverdue(&node, c.Now) && slices.ContainsFunc(c.gpuNodes, isEmptied) {
			unserved = append(unserved, node.Name)
		}
	}
	if len(unserved) == 0 {
		return found, nil
	}

	disabled, err := disablesDevicePlugin(ctx, c.Client.Discovery().RESTClient())
	if err != nil || !disabled {
		return found, err
	}
	for _, node := range unserved {
		found.addProblem("Node " + node + " offers no GPUs, because it waits for the device plugin, which the GPU Operator's ClusterPolicy disables; " +
			"enable the device plugin, or run " + c.removeMigrateLabel(node))
	}
	return found, nil
}

func (c *cluster) removeMigrateLabel(node string) string {
	return c.kubectl() + " label node " + node + " " + fleet.LabelMigrate + "-"
}
