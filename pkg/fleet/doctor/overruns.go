package doctor

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/protocol/podevent"
)

// checkOverruns names the pods that have overrun their shares, for as long as their Events last.
func (c *cluster) checkOverruns(ctx context.Context) (found Findings, _ error) {
	named := map[string]bool{}
	for _, overrun := range []struct{ reason, what string }{
		{podevent.OverrunKilled, "lost a process that took the GPU memory of other shares"},
		{podevent.MemoryOverrun, "has used more GPU memory than its share"},
	} {
		err := c.eachPodEvent(ctx, overrun.reason, func(event *corev1.Event, pod *corev1.Pod) {
			name := pod.Namespace + "/" + pod.Name
			if pod.UID != event.InvolvedObject.UID || named[name] {
				return
			}

			if wholeCluster(c) || pod.Spec.NodeName == c.Node {
				named[name] = true
				found.warnOfNode(pod.Spec.NodeName, fmt.Sprintf("%s: pod %s %s; see apportion explain %s -n %s%s", overrun.reason, name, overrun.what, pod.Name, pod.Namespace, c.clusterFlags()))
			}
		})
		if err != nil {
			return found, err
		}
	}
	return found, nil
}
