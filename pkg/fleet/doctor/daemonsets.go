package doctor

import (
	"context"
	"slices"

	"cmp"
	"fmt"
	"regexp"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/protocol/drivername"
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
		if problem := whyRefused(&set, events.Items, pods.Items, c.Options); problem != "" {
			found.addProblem(problem)
		}
	}
	return found, nil
}

// maxEventAge is longer than the 1,000 seconds after which the DaemonSet controller retries at the latest.
const maxEventAge = 30 * time.Minute

var aboutMemoryLimit = regexp.MustCompile(`(?i)memory.*\blimits?\b|\blimits?\b.*memory`)

// maybeRefused returns those of Apportion's DaemonSets that lack pods. They are recognized by the labels
// that they share with a kubelet plugin, because other charts use the same names for their components.
func maybeRefused(sets []appsv1.DaemonSet) []appsv1.DaemonSet {
	release := func(set appsv1.DaemonSet) [3]string {
		return [3]string{set.Namespace, set.Labels["app.kubernetes.io/name"], set.Labels["app.kubernetes.io/instance"]}
	}

	ours := map[[3]string]bool{}
	for _, set := range sets {
		if set.Labels["app.kubernetes.io/component"] == "kubelet-plugin" && drivername.OfPlugin(&set.Spec.Template.Spec) != "" {
			ours[release(set)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(sets), func(set appsv1.DaemonSet) bool { return !ours[release(set)] || missingPods(&set) <= 0 })
}

// missingPods counts the nodes on which the DaemonSet controller has yet to create a pod.
func missingPods(set *appsv1.DaemonSet) int32 {
	if set.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType {
		return set.Status.DesiredNumberScheduled - set.Status.CurrentNumberScheduled
	}
	return set.Status.DesiredNumberScheduled - set.Status.UpdatedNumberScheduled
}

// whyRefused takes one of the [maybeRefused], its FailedCreate Events, and the pods that its selector matches.
// It returns the reason and the remedy, or nothing if the last refusal is old or the rollout has moved on.
// The result contains the Event's text, which is not escaped.
func whyRefused(set *appsv1.DaemonSet, events []corev1.Event, pods []corev1.Pod, o Options) string {
	if len(events) == 0 {
		return ""
	}

	last := slices.MaxFunc(events, func(a, b corev1.Event) int { return a.LastTimestamp.Compare(b.LastTimestamp.Time) })
	// Timestamps have whole seconds, and the first retry follows within milliseconds, so a tie is progress.
	changedSince := func(pod corev1.Pod) bool {
		changed := cmp.Or(pod.DeletionTimestamp, &pod.CreationTimestamp)
		return metav1.IsControlledBy(&pod, set) && !changed.Before(&last.LastTimestamp)
	}
	if o.Now.Sub(last.LastTimestamp.Time) > maxEventAge || slices.ContainsFunc(pods, changedSince) {
		return ""
	}

	remedy := "Change the rule that refuses the pods, or the chart's values"
	if aboutMemoryLimit.MatchString(last.Message) && slices.ContainsFunc(set.Spec.Template.Spec.Containers, hasBurstableLimit) {
		remedy += "; to remove the memory limit of 2Gi that the chart adds, set burstable: never"
	}
	return fmt.Sprintf("DaemonSet %s/%s cannot create its pods, so %d of %d nodes lack an up-to-date pod: %s. %s. "+
		"To retry at once, run %[8]s annotate daemonset -n %[1]s %[2]s --overwrite apportion.dev/resumed=%[7]d",
		set.Namespace, set.Name, missingPods(set), set.Status.DesiredNumberScheduled, last.Message, remedy, o.Now.Unix(), o.kubectl())
}

// hasBurstableLimit reports whether the container has the resources that the chart value burstable adds.
func hasBurstableLimit(c corev1.Container) bool {
	return c.Name == "plugin" && c.Resources.Limits.Memory().String() == "2Gi" && c.Resources.Requests.Memory().IsZero()
}
