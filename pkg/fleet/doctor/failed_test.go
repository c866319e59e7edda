package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// failedAtStart is the end of a pod that is not restarted. It loses its claim.
func (h holder) failedAtStart(message string, age time.Duration) holder {
	h.lacks(corev1.ContainersReady, age+2*time.Hour).exited(corev1.RestartPolicyNever, 128)
	h.pod.Status.ContainerStatuses[0].State.Terminated = &corev1.ContainerStateTerminated{Reason: "StartError", Message: message, FinishedAt: ago(age)}
	h.pod.Status.Phase = corev1.PodFailed
	h.claim.Status.Allocation = nil
	h.claim.Status.ReservedFor = nil
	return h
}

func TestJobsThatFailAtTheirStartAreFoldedIntoWarnings(t *testing.T) {
	s := newAPIServer(t)
	s.objects["gpunodes"][1].(*fleet.GPUNode).Status.GPUs = 0
	for i, age := range []time.Duration{time.Minute, time.Second, 59 * time.Minute, 61 * time.Minute} {
		h := s.addHolder("ci", fmt.Sprint("train-", i), "a").failedAtStart(fmt.Sprint("error running hook #", i), age)
		h.pod.OwnerReferences = []metav1.OwnerReference{{Kind: "Job", Name: "train", Controller: new(true)}}
	}
	s.addHolder("ci", "typo", "a").failedAtStart(`exec: "pyhton": executable file not found in $PATH`, 0)
	s.addHolder("ci", "crash", "a").failedAtStart("", 0).pod.Status.ContainerStatuses[0].State.Terminated.Reason = "Error"
	s.addHolder("ci", "no-claim", "a").failedAtStart("no", 0).pod.Spec.ResourceClaims = nil
	s.addHolder("ci", "no-gpus", "b").failedAtStart("no", 0)

	const want = "3 pods of Job ci/train failed at their start in the last hour, the latest (train-1) at 2027-01-04T11:59:59Z. " +
		`The cause can be in the pod or on the node. The container runtime refused container main: "error running hook #1"`
	for _, node := range []string{"", "a"} {
		result := s.check(node)
		report := result.Report()
		if text := result.Text(); !strings.HasSuffix(text, "\na\n  "+want+"\n") || strings.Contains(text, "PodsStuck") {
			t.Errorf("the report for %q is:\n%s", node, text)
		}
		if !report.Ready || report.Nodes[0].PodsStuck != 0 || report.UnnamedStuckPods != 0 {
			t.Errorf("for scripts, the report is %+v", report)
		}
	}

	options := s.options()
	options.OmitRuntimeMessages = true
	if result, err := Run(t.Context(), options); err != nil || strings.Contains(result.Text(), "hook") || !strings.Contains(result.Text(), "Job ci/train") {
		t.Errorf("for a support bundle, the error is %v and the report:\n%s", err, result.Text())
	}
}

func TestFailedStartsTakeTenLinesAndNamespacesTakeTurns(t *testing.T) {
	s := newAPIServer(t)
	for i := range 2000 {
		s.addHolder("many", fmt.Sprint("p", i), "a").failedAtStart("no", time.Second)
	}
	s.addHolder("quiet", "p", "b").failedAtStart("no", 30*time.Minute)

	result := s.check("")
	text := result.Text() + strings.Join(result.Warnings, "\n")
	if strings.Count(text, "failed at") != 10 || !strings.Contains(text, "Pod quiet/p failed") || !strings.Contains(text, "Pods of 1992 more workloads") {
		t.Errorf("the report is:\n%s", text)
	}
}
