package preflight

import (
	"context"
	"maps"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/util/kubebugs"
	"apportion.dev/apportion/pkg/util/pages"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// finishedTally counts finished pods by namespace, as a sign of how many the cluster's users keep.
type finishedTally struct {
	// templated have claim templates, or would always get them. counts get them only with requests.counts.
	templated, counts kubebugs.FinishedPods
	// unread is kept apart from the sources, because the other checks of pods do not depend on it.
	unread error
}

func (t *finishedTally) add(pod *corev1.Pod) {
	if t.templated == nil {
		t.templated = kubebugs.FinishedPods{}
		t.counts = kubebugs.FinishedPods{}
	}

	switch {
	case len(pod.Spec.ResourceClaims) > 0:
		t.templated.Add(pod)
	case !podstatus.Ended(pod):
	case hasLimit(pod, gpurequest.IsSize):
		t.templated[pod.Namespace]++
	case len(largestRequests(pod)) > 0:
		t.counts[pod.Namespace]++
	}
}

func (r *reader) readFinishedPods(ctx context.Context) {
	if kubebugs.ClaimCache(r.Version.GitVersion) > 0 && r.Unread[Pods] == "" {
		r.finished.unread = pages.Each(ctx, r.typed.CoreV1().Pods("").List, metav1.ListOptions{FieldSelector: kubebugs.FinishedSelector}, r.finished.add)
	}
}

func (c *cluster) finishedPods() []Finding {
	if c.finished.unread != nil {
		return []Finding{{Severity: Warning, Message: "The finished pods were not counted: " + c.finished.unread.Error(), Remedy: "Run the check again."}}
	}

	finished := kubebugs.FinishedPods{}
	maps.Copy(finished, c.finished.templated)
	if c.chartValues().Requests.Counts != "" {
		for namespace, count := range c.finished.counts {
			finished[namespace] += count
		}
	}

	warning := finished.Warning(c.Version.GitVersion)
	if warning == "" {
		return nil
	}
	return []Finding{{Severity: Warning, Message: "If the webhook converts the GPU requests of pods like today's, " + warning, Remedy: kubebugs.FinishedRemedy}}
}
