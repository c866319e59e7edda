package doctor

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/protocol/podevent"
)

// checkOverruns names the pods that have overrun their shares, for as long as their Events last. A tenant
// can write such Events too, but only in its own namespace.
func (c *cluster) checkOverruns(ctx context.Context) (found Findings, _ error) {
	named := map[string]bool{}
	for _, overrun := range []struct{ reason, what string }{
		{podevent.OverrunKilled, "lost a process that took the GPU memory of other shares"},
		{podevent.MemoryOverrun, "has used more GPU memory than its share"},
	} {
		events, err := c.Client.CoreV1().Events("").List(ctx, metav1.ListOptions{FieldSelector: "reason=" + overrun.reason})
		if err != nil {
			return found, err
		}

		for _, event := range events.Items {
			name := event.Namespace + "/" + event.InvolvedObject.Name
			if event.InvolvedObject.Kind != "Pod" || named[name] {
				continue
			}
			pod, err := c.Client.CoreV1().Pods(event.Namespace).Get(ctx, event.InvolvedObject.Name, metav1.GetOptions{})
			if apierrors.IsNotFound(err) {
				continue
			} else if err != nil {
				return found, err
			}

			if pod.UID == event.InvolvedObject.UID && (wholeCluster(c) || pod.Spec.NodeName == c.Node) {
				named[name] = true
				found.warnOfNode(pod.Spec.NodeName, fmt.Sprintf("%s: pod %s %s; see apportion explain %s -n %s", overrun.reason, name, overrun.what, pod.Name, pod.Namespace))
			}
		}
	}
	return found, nil
}
