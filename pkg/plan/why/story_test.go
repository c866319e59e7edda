package why_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/why"
)

// life is a container's status, and what a person would say of it.
type life struct {
	name   string
	status corev1.ContainerStatus
	// isTrouble holds by itself, and hasCrashed says that its own program has exited with an error.
	isTrouble, hasCrashed bool
}

func lives() []life {
	ended := func(code int32, reason string, age time.Duration) corev1.ContainerState {
		return corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code, Reason: reason, StartedAt: ago(age + time.Second), FinishedAt: ago(age)}}
	}
	waiting := func(reason string) corev1.ContainerState {
		return corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason}}
	}
	type status = corev1.ContainerStatus
	runs, crash := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}, ended(1, "Error", time.Minute)
	return []life{
		{name: "ready", status: status{State: runs, Ready: true}},
		{name: "not ready", status: status{State: runs}},
		{name: "being created", status: status{State: waiting("ContainerCreating")}},
		{name: "restarted last week", status: status{State: runs, RestartCount: 5, LastTerminationState: ended(1, "Error", 170*time.Hour)}},
		{name: "succeeded at its third try", status: status{State: ended(0, "Completed", 0), RestartCount: 2, LastTerminationState: crash}},
		{name: "without its image", status: status{State: waiting("ImagePullBackOff")}, isTrouble: true},
		{name: "of a new error", status: status{State: waiting("AReasonOfTheFuture")}, isTrouble: true},
		{name: "backs off", status: status{State: waiting("CrashLoopBackOff"), RestartCount: 1, LastTerminationState: crash}, isTrouble: true, hasCrashed: true},
		{name: "ready in a loop", status: status{State: runs, Ready: true, RestartCount: 4, LastTerminationState: crash}, isTrouble: true, hasCrashed: true},
		{name: "crashed", status: status{State: crash}, isTrouble: true, hasCrashed: true},
		{name: "lost", status: status{State: ended(137, "ContainerStatusUnknown", 0)}, isTrouble: true},
	}
}

func TestTheRulesHoldForCombinations(t *testing.T) {
	dice := rand.New(rand.NewPCG(1, 171))
	oneIn := func(n int) bool { return dice.IntN(n) == 0 }
	all := lives()
	for range 3000 {
		main, init := all[dice.IntN(len(all))], all[dice.IntN(len(all))]
		hasFault, hasShare, hasSandbox, isNew, hasSucceeded := oneIn(8), oneIn(2), !oneIn(4), oneIn(2), oneIn(8)
		warnings := slices.DeleteFunc([]string{"Unhealthy", "FailedAttachVolume", "OfAnotherProgram"}, func(string) bool { return !oneIn(4) })

		h := historyWith(requests(plantest.GPUs(1)))
		if hasShare {
			h = historyWith(requests(plantest.Share("10Gi")))
		}
		pod := h.Pods[0]
		main.status.Name, init.status.Name = "main", "init"
		pod.Spec.RestartPolicy, pod.Spec.InitContainers = corev1.RestartPolicyOnFailure, []corev1.Container{{Name: "init"}}
		pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses = []corev1.ContainerStatus{main.status}, []corev1.ContainerStatus{init.status}
		since(corev1.PodReady, map[bool]corev1.ConditionStatus{true: "True", false: "False"}[main.status.Ready], 0)(&h)
		since(corev1.PodReadyToStartContainers, map[bool]corev1.ConditionStatus{true: "True", false: "False"}[hasSandbox], map[bool]time.Duration{true: time.Second, false: time.Hour}[isNew])(&h)
		if hasSucceeded {
			pod.Status.Phase = corev1.PodSucceeded
		}
		if hasFault {
			hadEvent("GPUUnhealthy", 0)(&h)
		}
		for _, reason := range warnings {
			warned(reason, 0)(&h)
		}

		isStuck := !hasSandbox && !isNew && len(warnings) > 0
		wantTrouble := hasFault || !hasSucceeded && (main.isTrouble || init.isTrouble || isStuck)
		works := !wantTrouble && (hasSucceeded || main.status.Ready && hasSandbox)
		answer, troubled := why.AfterStart(h)
		text := answer.Text().Summary + answer.Text().Asks
		advises := strings.Contains(text, "raise the memory")

		for rule, holds := range map[string]bool{
			"the verdict":             troubled == wantTrouble,
			"a fault is told":         strings.Contains(text, "fault of its GPU") == hasFault,
			"each Warning is quoted":  works || !slices.ContainsFunc(warnings, func(reason string) bool { return strings.Count(text, "The Event "+reason) != 1 }),
			"a Warning is not denied": len(warnings) == 0 || !strings.Contains(text, "Nothing is known"),
			"advice has its evidence": !advises || hasShare && main.hasCrashed,
			"evidence gets advice":    advises || !hasShare || !main.hasCrashed || hasSucceeded || hasFault || isStuck || init.isTrouble,
		} {
			if !holds {
				t.Fatalf("%s: main is %q, init is %q, sandbox %v, new %v, succeeded %v, Warnings %v, trouble %v: %s", rule, main.name, init.name, hasSandbox, isNew, hasSucceeded, warnings, troubled, text)
			}
		}
	}
}
