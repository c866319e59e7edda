package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/gpupods"
	"apportion.dev/apportion/pkg/util/pages"
)

// mostStuckPods is how many pods that cannot start or end are named. Those that have failed at their
// start get mostFailedLines.
const (
	mostStuckPods   = 20
	mostFailedLines = 10
)

const omittedMessage = "The container runtime's message is left out; apportion doctor prints it"

// checkSuspects reports pods by their symptom, so it needs no list of causes.
func (c *cluster) checkSuspects(ctx context.Context, suspects []*gpupods.Suspect) (Findings, error) {
	if len(suspects) == 0 {
		return Findings{}, nil
	}
	claims, _ := c.allClaims(ctx) // checkPods returns that error.
	reserved := gpupods.ReservationsOf(pointers(claims))

	// No kubelet updates the pods of a node that is not ready, and that node is reported itself.
	notReady := map[string]bool{}
	for _, node := range c.nodes {
		notReady[node.Name] = slices.ContainsFunc(node.Status.Conditions, func(condition corev1.NodeCondition) bool {
			return condition.Type == corev1.NodeReady && condition.Status != corev1.ConditionTrue
		})
	}
	suspects = slices.DeleteFunc(suspects, func(s *gpupods.Suspect) bool { return notReady[s.Node] || !s.FindClaims(reserved, c.Driver) })

	events, err := readEvents(ctx, c.Client, corev1.NamespaceAll, suspects)
	found := Findings{StuckPods: map[string]int{}}
	var stuck []gpupods.Stuck
	for _, suspect := range suspects {
		if pod, isStuck := suspect.Diagnose(events); isStuck {
			stuck = append(stuck, pod)
			found.StuckPods[pod.Node]++
		}
	}

	found.UnnamedStuckPods = max(0, len(stuck)-mostStuckPods)
	for _, pod := range gpupods.InTurns(stuck)[:len(stuck)-found.UnnamedStuckPods] {
		c.reportStuck(&found, pod)
	}
	return found, err
}

func (c *cluster) reportStuck(found *Findings, pod gpupods.Stuck) {
	if pod.QuotesRuntime && c.OmitRuntimeMessages {
		pod.Quote = omittedMessage
	}

	line := fmt.Sprintf("Pod %s/%s %s. %s", pod.Namespace, pod.Name, pod.Summary, pod.Quote)
	switch {
	case pod.Problem:
		found.Problems = append(found.Problems, Problem{OfNode: pod.Node, Text: line})
	case slices.ContainsFunc(c.gpuNodes, func(n fleet.GPUNode) bool { return n.Name == pod.Node }):
		found.warnOfNode(pod.Node, line)
	default:
		found.Warnings = append(found.Warnings, "Node "+pod.Node+": "+line)
	}
}

func (c *cluster) warnOfFailedStarts(found *Findings, failed gpupods.FailedStarts) {
	hasGPUs := map[string]bool{}
	for _, node := range c.gpuNodes {
		hasGPUs[node.Name] = node.Status.GPUs > 0
	}
	starts := slices.DeleteFunc(failed.InTurns(), func(start *gpupods.FailedStart) bool { return !hasGPUs[start.Node] })

	if len(starts) > mostFailedLines {
		unnamed := len(starts) - (mostFailedLines - 1)
		starts = starts[:mostFailedLines-1]
		found.Warnings = append(found.Warnings, fmt.Sprintf("Pods of %d more workloads failed at their start; apportion doctor NODE%s names those of one node.", unnamed, c.clusterFlags()))
	}
	for _, start := range starts {
		if c.OmitRuntimeMessages {
			start.Quote = omittedMessage
		}
		found.warnOfNode(start.Node, start.Summary()+". "+start.Quote)
	}
}

// readEvents calls the API server only if an Event matters. After an error, it returns what it has read.
func readEvents(ctx context.Context, client kubernetes.Interface, namespace string, suspects []*gpupods.Suspect) (gpupods.Events, error) {
	events := gpupods.EventsFor(suspects)
	if len(events) == 0 {
		return events, nil
	}

	options := metav1.ListOptions{FieldSelector: gpupods.EventSelector}
	err := pages.Each(ctx, client.CoreV1().Events(namespace).List, options, func(event *corev1.Event) { events.Add(*event) })
	if err != nil {
		events.Incomplete()
		return events, fmt.Errorf("only Events show whether the claims of a pod cannot be prepared or unprepared, and they could not be listed: %w", err)
	}
	return events, nil
}

// WhyNotEnded completes a sentence about a pod that should have ended and keeps devices of the driver.
// It is empty for any other pod. It does not wait for five minutes. The client may be nil.
func WhyNotEnded(ctx context.Context, client kubernetes.Interface, pod *corev1.Pod, claims []*resourceapi.ResourceClaim, driver string, now time.Time) (_ string, err error) {
	suspect := gpupods.SuspectOf(pod, now)
	if suspect == nil || !suspect.FindClaims(gpupods.ReservationsOf(claims), driver) {
		return "", nil
	}

	var events gpupods.Events
	if client != nil {
		events, err = readEvents(ctx, client, pod.Namespace, []*gpupods.Suspect{suspect})
	}
	if stuck, isStuck := suspect.Diagnose(events); isStuck && stuck.CannotEnd && !stuck.MayBeEnding(now) {
		return stuck.Summary + ". " + stuck.Quote, err
	}
	return "", nil
}
