package preflight

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/protocol/reservation"
	"apportion.dev/apportion/pkg/util/pages"
)

// readDeschedulers includes finished pods, because the descheduler's chart runs a CronJob by default.
func (r *reader) readDeschedulers(ctx context.Context) {
	r.ok(Pods, pages.Each(ctx, r.typed.CoreV1().Pods("").List, metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=descheduler"}, func(pod *corev1.Pod) {
		r.Deschedulers = append(r.Deschedulers, pod.Namespace)
	}))
}

func (c *cluster) descheduler() []Finding {
	var namespaces []string
	for _, name := range c.Deschedulers {
		namespaces = append(namespaces, "Namespace "+name)
	}

	return found(Warning, namespaces,
		"The descheduler runs here, and its policy was not read. By default, it keeps evicting replicas that packing or the fill order has placed together, and evicts pods from a node that preemption has tainted.",
		"If you enable packing or the fill order, add PodsWithResourceClaims to podProtections.extraEnabled of DefaultEvictor. "+
			"If you enable preemption, add "+reservation.TaintKey+" to excludedTaints of RemovePodsViolatingNodeTaints.")
}
