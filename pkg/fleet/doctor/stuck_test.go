package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/protocol/drivername"
)

// holder is a running pod with a claim, which a test then changes.
type holder struct {
	s     *apiServer
	pod   *corev1.Pod
	claim *resourceapi.ResourceClaim
}

func (s *apiServer) addHolder(namespace, name, node string) holder {
	uid := types.UID(namespace + "-" + name)
	pod := &corev1.Pod{
		Namespace: namespace, Name: name, UID: uid,
		Spec: corev1.PodSpec{
			NodeName: node, RestartPolicy: corev1.RestartPolicyAlways, ResourceClaims: []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: &name}},
			Containers: []corev1.Container{{Name: "main", Resources: corev1.ResourceRequirements{Claims: []corev1.ResourceClaim{{Name: "gpu"}}}}},
		},
		Status: corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{{Name: "main"}}},
	}
	claim := &resourceapi.ResourceClaim{
		Namespace: namespace, Name: name, UID: uid + "-claim",
		Status: resourceapi.ResourceClaimStatus{ReservedFor: []resourceapi.ResourceClaimConsumerReference{{Name: name, UID: uid}}, Allocation: &resourceapi.AllocationResult{}},
	}
	s.add("pods", pod)
	s.add("resourceclaims", claim)
	return holder{s, pod, claim}.withDevice(drivername.Default)
}

func (h holder) withDevice(driver string) holder {
	devices := &h.claim.Status.Allocation.Devices
	devices.Results = append(devices.Results, resourceapi.DeviceRequestAllocationResult{Driver: driver, Pool: h.pod.Spec.NodeName})
	return h
}

func (h holder) lacks(condition corev1.PodConditionType, since time.Duration) holder {
	h.pod.Status.Conditions = append(h.pod.Status.Conditions, corev1.PodCondition{Type: condition, Status: corev1.ConditionFalse, LastTransitionTime: ago(since)})
	return h
}

func (h holder) withoutSandbox(since time.Duration) holder {
	return h.lacks(corev1.PodReadyToStartContainers, since)
}

func (h holder) waiting(since time.Duration) holder {
	h.pod.Status.Phase = corev1.PodPending
	return h.withoutSandbox(since)
}

func (h holder) deleted(since, grace time.Duration) holder {
	h.pod.DeletionTimestamp = new(ago(since - grace))
	h.pod.DeletionGracePeriodSeconds = new(int64(grace.Seconds()))
	return h
}

func (h holder) exited(policy corev1.RestartPolicy, code int32) holder {
	h.pod.Spec.RestartPolicy = policy
	h.pod.Status.ContainerStatuses[0].State.Terminated = &corev1.ContainerStateTerminated{ExitCode: code, FinishedAt: ago(time.Hour)}
	return h
}

func (h holder) initFailed(policy corev1.ContainerRestartPolicy) holder {
	h.pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	h.pod.Spec.InitContainers = []corev1.Container{{Name: "init", RestartPolicy: &policy}}
	h.pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{Name: "init", State: corev1.ContainerState{
		Terminated: &corev1.ContainerStateTerminated{ExitCode: 1, FinishedAt: ago(time.Hour)},
	}}}
	return h
}

func (h holder) refused(message string) holder {
	h.pod.Status.ContainerStatuses[0].State.Waiting = &corev1.ContainerStateWaiting{Reason: "RunContainerError", Message: message}
	return h.lacks(corev1.ContainersReady, time.Hour)
}

func (h holder) misconfigured(message string) {
	h.refused(message).pod.Status.ContainerStatuses[0].State.Waiting.Reason = "CreateContainerConfigError"
}

func (h holder) prepared(since time.Duration) {
	ready := metav1.Condition{Type: "Ready", Status: metav1.ConditionTrue, LastTransitionTime: ago(since)}
	h.claim.Status.Devices = []resourceapi.AllocatedDeviceStatus{{Conditions: []metav1.Condition{ready}}}
}

func (h holder) eventIn(namespace string, uid types.UID, reason, message string, age time.Duration) holder {
	h.s.add("events", &corev1.Event{
		Namespace: namespace, InvolvedObject: corev1.ObjectReference{Namespace: h.pod.Namespace, UID: uid},
		Type: corev1.EventTypeWarning, Reason: reason, Message: message, LastTimestamp: ago(age),
	})
	return h
}

func (h holder) event(reason, message string, age time.Duration) holder {
	return h.eventIn(h.pod.Namespace, h.pod.UID, reason, message, age)
}

func (h holder) prepareFails(message string) holder {
	return h.event("FailedPrepareDynamicResources", message, 20*time.Minute)
}

func (h holder) unprepareFailed(age time.Duration) holder {
	return h.eventIn(h.pod.Namespace, h.claim.UID, "UnprepareFailed", "unforeseen", age)
}

func TestPodsAreNamedByTheirSymptom(t *testing.T) {
	const (
		hour        = time.Hour
		minute      = time.Minute
		nic         = "nic.example.com"
		start       = `unable to start since 2027-01-04T11:00:00Z. Its Event FailedPrepareDynamicResources says: "`
		unprepare   = `and keeps its GPUs. Its claim's Event UnprepareFailed says: "unforeseen"`
		unexplained = "unable to start since 2027-01-04T11:00:00Z. No Event was found that says why; read the kubelet's log on the node\n"
		unknown     = "and keeps its GPUs. No Event was found"
	)
	for _, test := range []struct {
		name    string
		change  func(h holder)
		want    string
		problem bool
	}{
		{name: "Prepare fails", change: func(h holder) { h.waiting(hour).prepareFails("no\x1b[2J\nPod x") }, want: start + `no\x1b[2J\nPod x"`},
		{name: "for four minutes", change: func(h holder) { h.waiting(4*minute).event("FailedPrepareDynamicResources", "", 0) }},
		{name: "now the network fails", change: func(h holder) { h.waiting(hour).event("FailedCreatePodSandBox", "", 0).prepareFails("") }},
		{name: "another warning is newer", change: func(h holder) { h.waiting(hour).prepareFails("").event("DNSConfigForming", "", 0) }, want: start},
		{name: "a missing Secret", change: func(h holder) { h.waiting(hour).event("FailedMount", "", 0) }},
		{name: "another namespace's Event", change: func(h holder) { h.waiting(hour).prepareFails("").eventIn("other", h.pod.UID, "FailedMount", "", 0) }, want: start},
		{name: "only another driver", change: func(h holder) {
			h.waiting(hour).prepareFails("").claim.Status.Allocation.Devices.Results[0].Driver = nic
		}},
		{name: "another driver is absent", change: func(h holder) {
			h.withDevice(nic).waiting(hour).prepareFails("DRA driver " + nic + " is not registered")
		}},
		{name: "this driver is absent", change: func(h holder) {
			h.withDevice(nic).waiting(hour).prepareFails("DRA driver gpu.apportion.dev is not registered")
		}, want: start},
		{name: "beside another driver", change: func(h holder) { h.withDevice(nic).waiting(hour).prepareFails("failed for ResourceClaim p: no") }, want: start},
		{name: "on a node that is not ready", change: func(h holder) {
			h.waiting(hour).prepareFails("").s.objects["nodes"][0].(*corev1.Node).Status.Conditions[0].Status = corev1.ConditionUnknown
		}},

		{name: "its Event has expired", change: func(h holder) { h.waiting(hour).event("FailedToRetrieveImagePullSecret", "", 0) }, want: unexplained},
		{name: "a disk cannot be attached", change: func(h holder) { h.waiting(hour).event("FailedAttachVolume", "", 0) }},
		{name: "a slow pull", change: func(h holder) { h.waiting(hour).prepared(hour) }},
		{name: "a refusal that has healed", change: func(h holder) { h.waiting(hour).prepareFails("").prepared(18 * minute) }},
		{name: "a refusal after a reboot", change: func(h holder) { h.waiting(hour).prepareFails("").prepared(2 * hour) }, want: start},
		{name: "the kubelet's preamble", change: func(h holder) {
			h.waiting(hour).prepareFails("Failed to prepare dynamic resources: prepare dynamic resources: NodePrepareResources failed for ResourceClaim p: prepare claim team/p: the cause")
		}, want: start + `the cause"`},
		{name: "the runtime's preamble", change: func(h holder) {
			h.refused("failed to create containerd task: failed to create shim task: OCI runtime create failed: runc create failed: unable to start container process: error during container init: the cause")
		}, want: `refused container main: "the cause"`},
		{name: "the kubelet has lost a claim", change: func(h holder) {
			h.misconfigured("internal error: unable to get claim info for ResourceClaim p in namespace team")
		}, want: "The kubelet refused container main"},
		{name: "a missing key", change: func(h holder) { h.misconfigured(`secret "token" not found`) }},

		{name: "a hook fails", change: func(h holder) { h.refused("error running createContainer hook #0") }, want: `can be in the pod or on the node. The container runtime refused container main: "error`},
		{name: "a hook lacks a program", change: func(h holder) { h.refused(`error running hook #1: exec: "ldconfig": executable file not found`) }, want: "ldconfig"},
		{name: "a wrong command under runc", change: func(h holder) { h.refused(`exec: "/no/such/program": stat`) }},
		{name: "a wrong command under crun", change: func(h holder) { h.refused("executable file `x` not found in $PATH") }},

		{name: "a deleted pod", change: func(h holder) { h.deleted(hour, minute).withoutSandbox(hour).unprepareFailed(30 * minute) }, want: unprepare, problem: true},
		{name: "within a long grace period", change: func(h holder) { h.deleted(hour, 2*hour).withoutSandbox(hour).unprepareFailed(0) }, want: unprepare, problem: true},
		{name: "the first failure precedes the status", change: func(h holder) { h.deleted(hour, 0).withoutSandbox(hour).unprepareFailed(hour + 10*time.Second) }, want: unprepare, problem: true},
		{name: "a finished Job", change: func(h holder) { h.exited("OnFailure", 0).withoutSandbox(hour).unprepareFailed(0) }, want: unprepare, problem: true},
		{name: "a failed Job", change: func(h holder) { h.exited("Never", 1).withoutSandbox(hour).unprepareFailed(0) }, want: unprepare, problem: true},
		{name: "a failed init container", change: func(h holder) { h.initFailed("").waiting(hour).unprepareFailed(0) }, want: unprepare, problem: true},
		{name: "a failed sidecar", change: func(h holder) { h.initFailed("Always") }},
		{name: "a container that will restart", change: func(h holder) { h.exited("OnFailure", 1) }},
		{name: "an evicted pod", change: func(h holder) { h.exited("Always", 137).withoutSandbox(hour).unprepareFailed(0) }, want: unprepare},
		{name: "a forged Event about a waiting pod", change: func(h holder) { h.waiting(hour).unprepareFailed(0) }, want: unexplained},
		{name: "a forged Event about a running pod", change: func(h holder) { h.unprepareFailed(0) }},
		{name: "an earlier pod's Event", change: func(h holder) { h.deleted(10*minute, 0).withoutSandbox(10 * minute).unprepareFailed(hour) }, want: unknown},
		{name: "an Event in another namespace", change: func(h holder) {
			h.deleted(hour, 0).withoutSandbox(hour).eventIn("other", h.claim.UID, "UnprepareFailed", "", 0)
		}, want: unknown},
		{name: "a container that cannot be killed", change: func(h holder) { h.deleted(hour, minute).event("FailedKillPod", "timeout", 0) }, want: `FailedKillPod says: "timeout"`},
		{name: "a sandbox that stays", change: func(h holder) { h.exited("Never", 0) }, want: unknown},
		{name: "a long grace period", change: func(h holder) { h.deleted(hour, 2*hour) }},
		{name: "a waiting pod was just deleted", change: func(h holder) { h.waiting(hour).prepareFails("").deleted(minute, 0) }},
		{name: "a foreign finalizer", change: func(h holder) { h.deleted(hour, 0).withoutSandbox(hour).pod.Status.Phase = corev1.PodFailed }},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newAPIServer(t)
			test.change(s.addHolder("team", "p", "a"))

			for _, node := range []string{"", "a"} {
				result := s.check(node)
				text := result.Text()
				named := test.want != ""
				if !strings.Contains(text, test.want) || strings.Contains(text, "Pod team/p ") != named || strings.Contains(text, "Ready,PodsStuck") != named {
					t.Errorf("the report for %q should have %q:\n%s", node, test.want, text)
				}
				if (len(result.Problems) > 0) != test.problem || len(result.Warnings) > 0 {
					t.Errorf("for %q, the problems are %q and the warnings %q", node, result.Problems, result.Warnings)
				}
			}
			if text := s.check("b").Text(); strings.Contains(text, "team/p") {
				t.Errorf("the report for another node is:\n%s", text)
			}
		})
	}
}

func TestNoNamespacePushesAnotherOffTheList(t *testing.T) {
	s := newAPIServer(t)
	for i := range 600 {
		s.addHolder("many", fmt.Sprint("waits-", i), "a").waiting(time.Hour).prepareFails("")
		s.addHolder("more", fmt.Sprint("stays-", i), "a").deleted(time.Hour, 0).withoutSandbox(time.Hour).unprepareFailed(0)
	}
	s.addHolder("quiet", "p", "b").waiting(10*time.Minute).event("FailedPrepareDynamicResources", "", 0)

	result := s.check("")
	report := result.Report()
	if text := result.Text(); strings.Count(text, "has been unable") != 20 || !strings.Contains(text, "Pod quiet/p") || !strings.Contains(text, "not named above: 1181.") {
		t.Errorf("the report is:\n%s", text)
	}
	if report.Ready || report.UnnamedStuckPods != 1181 || report.Nodes[0].PodsStuck != 1200 || report.Nodes[1].PodsStuck != 1 {
		t.Errorf("the report is %+v", report)
	}
}

func TestWarningsOfManyNamespacesDoNotHideAProblem(t *testing.T) {
	s := newAPIServer(t)
	for i := range 30 {
		s.addHolder(fmt.Sprint("team-", i), "waits", "a").waiting(time.Hour).prepareFails("")
	}
	s.addHolder("team-29", "stays", "a").deleted(time.Hour, 0).withoutSandbox(10 * time.Minute).unprepareFailed(0)

	if result := s.check(""); result.Report().Ready {
		t.Errorf("the report is:\n%s", result.Text())
	}
}

func TestAPodIsNamedAlthoughItsNodeHasNoGPUNode(t *testing.T) {
	s := newAPIServer(t)
	s.addHolder("team", "p", "left").deleted(time.Hour, 0).withoutSandbox(time.Hour)

	if warnings := s.check("").Warnings; len(warnings) != 1 || !strings.HasPrefix(warnings[0], "Node left: Pod team/p has been unable to end") {
		t.Errorf("the warnings are %q", warnings)
	}
}

func TestWithoutEventsThePodsThatAreKnownAreNamed(t *testing.T) {
	s := newAPIServer(t)
	s.addHolder("team", "waits", "a").waiting(time.Hour).prepareFails("")
	s.addHolder("team", "refused", "a").refused("no")
	s.addHolder("team", "stays", "a").deleted(time.Hour, 0).withoutSandbox(time.Hour).unprepareFailed(0)
	s.forbidden = "events"

	result := s.check("")
	text := result.Text()
	if strings.Contains(text, "team/waits") || !strings.Contains(text, "team/refused") || !strings.Contains(text, "team/stays") || len(result.Problems) > 0 {
		t.Errorf("the report is:\n%s", text)
	}
	if !slices.ContainsFunc(result.Unchecked, func(note string) bool { return strings.Contains(note, "Not all pods were checked: only Events show") }) {
		t.Errorf("the notes are %q", result.Unchecked)
	}
}

// The limits are the pages of the pods and of the claims, and one request for each other list.
func TestHealthyPodsCostNoMoreRequests(t *testing.T) {
	s := newAPIServer(t)
	for i := range 10000 {
		s.addHolder("team", fmt.Sprint("p", i), []string{"a", "b", "b", "b"}[min(i/100, 3)])
	}

	for node, most := range map[string]int{"": 53, "a": 30} {
		if s.check(node); s.requests > most {
			t.Errorf("the check of %q makes %d requests, want at most %d", node, s.requests, most)
		}
	}
}

func TestAPodThatRequestsAnExtendedResourceIsNamed(t *testing.T) {
	s := newAPIServer(t)
	h := s.addHolder("team", "p", "a").waiting(time.Hour).prepareFails("no")
	h.pod.Spec.ResourceClaims = nil
	h.pod.Spec.Containers[0].Resources.Claims = nil
	h.pod.Status.ExtendedResourceClaimStatus = &corev1.PodExtendedResourceClaimStatus{ResourceClaimName: h.claim.Name}

	if text := s.check("a").Text(); !strings.Contains(text, "Pod team/p has been unable to start") {
		t.Errorf("the report is:\n%s", text)
	}
}

func TestAProblemStandsFirstUnderItsNode(t *testing.T) {
	s := newAPIServer(t)
	s.objects["gpunodes"][0].(*fleet.GPUNode).Status.Blockers = []string{"somebody"}
	s.addHolder("team", "waits", "a").waiting(2 * time.Hour).prepareFails("")
	s.addHolder("team", "stays", "a").deleted(time.Hour, 0).withoutSandbox(time.Hour).unprepareFailed(0)
	s.addHolder("team", "elsewhere", "left").deleted(time.Hour, 0).withoutSandbox(30 * time.Minute).unprepareFailed(0)

	result := s.check("")
	if text := result.Text(); !strings.Contains(text, "\na\n  Problem: Pod team/stays ") || !strings.Contains(text, "\nNode left: Pod team/elsewhere ") || strings.Count(text, "team/stays") != 1 {
		t.Errorf("the report is:\n%s", text)
	}
	if report := result.Report(); len(report.Problems) != 2 || !strings.HasPrefix(report.Problems[0], "Node a: Pod team/stays ") || len(report.Nodes[0].Warnings) != 1 {
		t.Errorf("for scripts, the report is %+v", report)
	}
}
