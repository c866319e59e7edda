package doctor

import (
	"fmt"
	"time"

	"context"

	"apportion.dev/apportion/pkg/protocol/reservation"
)

// handoverTime is far more than a handover takes.
const handoverTime = time.Minute

// checkReservations warns of each node that has the taint or a hold of preemption, but no
// reservation whose deadline is still to come. An operator that preempts releases such a node at once.
func (c *cluster) checkReservations(context.Context) (found Findings, _ error) {
	for i := range c.nodes {
		node := &c.nodes[i]
		record, held := reservation.Held(node)
		if h := record.Handover; h != nil {
			record.Deadline = h.Since.Add(handoverTime)
		}
		if held && c.Now.Before(record.Deadline) || !held && !reservation.Tainted(node) {
			continue
		}
		cause := "it has no reservation that can be read"
		if held {
			cause = fmt.Sprintf("its reservation for pod %s/%s ended at %s", record.Pods[0].Namespace, record.Pods[0].Name, record.Deadline.UTC().Format(time.RFC3339))
		}
		effect, command := "GPUs are held", fmt.Sprintf("%s annotate node %s %s-", c.kubectl(), node.Name, reservation.Annotation)
		if _, cordoned := node.Annotations[reservation.HoldAnnotation]; cordoned {
			command += " " + reservation.HoldAnnotation + "-"
		}
		if record.Pinned {
			command += " karpenter.sh/do-not-disrupt-"
		}
		if reservation.Tainted(node) {
			effect = "the taint " + reservation.TaintKey + " keeps pods off the node"
			command = fmt.Sprintf("%s taint node %s %s- && %s", c.kubectl(), node.Name, reservation.TaintKey, command)
		}
		found.warnOfNode(node.Name, fmt.Sprintf("Preemption: %s, but %s; check that the operator runs with preemption, or release the node:", effect, cause), command)
	}
	return found, nil
}
