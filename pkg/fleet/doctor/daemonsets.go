package doctor

import (
	"context"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// mayLackDaemons keeps a refusal from counting against a single node, unless it can explain why that
// node has no GPUNode.
func mayLackDaemons(c *cluster) bool { return wholeCluster(c) || len(c.gpuNodes) == 0 }

// checkRefusedPods reports the DaemonSets whose pods the API server refuses as problems.
func (c *cluster) checkRefusedPods(ctx context.Context) (found Findings, _ error) {
	sets, err := c.Client.AppsV1().DaemonSets(c.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return found, err
	}

	trusted := slices.DeleteFunc(sets.Items, func(set appsv1.DaemonSet) bool { return !c.trusts(set.Namespace) })
	for _, set := range maybeRefused(trusted) {
		events, err := c.Client.CoreV1().Events(set.Namespace).List(ctx, metav1.ListOptions{FieldSelector: "reason=FailedCreate,involvedObject.uid=" + string(set.UID)})
		if err != nil {
			return found, err
		}
		if len(events.Items) == 0 {
			continue // An ordinary rollout needs no list of pods.
		}

		pods, err := c.Client.CoreV1().Pods(set.Namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(set.Spec.Selector)})
		if err != nil {
			return found, err
		}
		if problem := whyRefused(&set, events.Items, pods.Items, c.Now); problem != "" {
			found.addProblem(problem)
		}
	}
	return found, nil
}
