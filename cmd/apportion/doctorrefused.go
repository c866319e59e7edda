package main

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/internal/fleet/refused"
)

// checkRefusedPods notes the DaemonSets whose pods the API server refuses as problems.
func (o *doctorOptions) checkRefusedPods(ctx context.Context, c *clients) error {
	sets, err := c.typed.AppsV1().DaemonSets(o.namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}

	for _, set := range refused.Candidates(sets.Items) {
		events, err := c.typed.CoreV1().Events(set.Namespace).List(ctx, metav1.ListOptions{FieldSelector: "reason=FailedCreate,involvedObject.uid=" + string(set.UID)})
		if err != nil {
			return err
		}
		if len(events.Items) == 0 {
			continue // An ordinary rollout needs no list of pods.
		}

		pods, err := c.typed.CoreV1().Pods(set.Namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(set.Spec.Selector)})
		if err != nil {
			return err
		}
		if problem := refused.Problem(&set, events.Items, pods.Items, o.now()); problem != "" {
			o.problems = append(o.problems, problem)
		}
	}
	return nil
}
