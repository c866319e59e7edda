package doctor

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/protocol/reservation"
)

// handoverTime is far more than a handover takes.
const handoverTime = time.Minute

// AddReservations adds a warning for each node that has the taint or a hold of preemption, but no
// reservation whose deadline is still to come. An operator that preempts releases such a node at once.
func (w Warnings) AddReservations(nodes []corev1.Node, now time.Time) {
	for i := range nodes {
		node := &nodes[i]
		record, held := reservation.Held(node)
		if h := record.Handover; h != nil {
			record.Deadline = h.Since.Add(handoverTime)
		}
		if held && now.Before(record.Deadline) || !held && !reservation.Tainted(node) {
			continue
		}
		cause := "it has no reservation that can be read"
		if held {
			cause = fmt.Sprintf("its reservation for pod %s/%s ended at %s", record.Pods[0].Namespace, record.Pods[0].Name, record.Deadline.UTC().Format(time.RFC3339))
		}
		effect, command := "GPUs are held", fmt.Sprintf("kubectl annotate node %s %s-", node.Name, reservation.Annotation)
		if _, cordoned := node.Annotations[reservation.HoldAnnotation]; cordoned {
			command += " " + reservation.HoldAnnotation + "-"
		}
		if record.Pinned {
			command += " karpenter.sh/do-not-disrupt-"
		}
		if reservation.Tainted(node) {
			effect = "the taint " + reservation.TaintKey + " keeps pods off the node"
			command = fmt.Sprintf("kubectl taint node %s %s- && %s", node.Name, reservation.TaintKey, command)
		}
		w[node.Name] = append(w[node.Name], fmt.Sprintf("Preemption: %s, but %s; check that the operator runs with preemption, or release the node:", effect, cause), command)
	}
}
