package doctor

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/internal/reservation"
)

// AddReservations adds a warning for each node that has the taint of preemption, but no reservation
// whose deadline is still to come. An operator that preempts releases such a node at once.
func (w Warnings) AddReservations(nodes []corev1.Node, now time.Time) {
	for i := range nodes {
		node := &nodes[i]
		record, held := reservation.Held(node)
		if !reservation.Tainted(node) || held && now.Before(record.Deadline) {
			continue
		}
		cause := "it has no reservation that can be read"
		if held {
			cause = fmt.Sprintf("its reservation for pod %s/%s ended at %s", record.Pods[0].Namespace, record.Pods[0].Name, record.Deadline.UTC().Format(time.RFC3339))
		}
		annotations := reservation.Annotation + "-"
		if record.Pinned {
			annotations += " karpenter.sh/do-not-disrupt-"
		}
		w[node.Name] = append(w[node.Name],
			fmt.Sprintf("Preemption: the taint %s keeps pods off the node, but %s; check that the operator runs with preemption, or release the node:", reservation.TaintKey, cause),
			fmt.Sprintf("kubectl taint node %[1]s %[2]s- && kubectl annotate node %[1]s %[3]s", node.Name, reservation.TaintKey, annotations))
	}
}
