package provision_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/testing/samples"
)

func (w *world) wantMessage(words string) {
	w.Helper()
	if !strings.Contains(w.message, words) {
		w.Errorf("the Event says %q, want %q in it", w.message, words)
	}
}

// addTenant adds a pod of another namespace.
func (w *world) addTenant(name string) {
	w.addPods(name)
	template := w.ClaimTemplates[0].DeepCopy()
	w.Pods[len(w.Pods)-1].Namespace, template.Namespace = "tenant", "tenant"
	w.ClaimTemplates = append(w.ClaimTemplates, template)
}

func TestThrottlingRunsToKarpentersDeadlineAndBansNothing(t *testing.T) {
	for _, reason := range []string{"RequestLimitExceeded", "InternalError", "AwaitingReconciliation"} {
		t.Run(reason, func(t *testing.T) {
			w := newWorld(t, "a")
			w.after(0, "NodePlanned a in a")
			w.set(w.NodeClaims[0], "status: {conditions: [{type: Launched, status: Unknown, reason: %s}]}", reason)
			w.after(time.Second)
			w.after(299 * time.Second)
			w.after(time.Second, "LaunchFailed delete", "NodePlanned a in a")
		})
	}
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	w.set(w.NodeClaims[0], "status: {conditions: [{type: Launched, status: Unknown, reason: RequestLimitExceeded}]}")
	w.after(time.Second)
	w.NodeClaims = nil // Karpenter is first.
	w.after(299*time.Second, "LaunchFailed", "NodePlanned a in a")
}

func TestAPoolWhoseNodeClassIsNotReadyIsSkipped(t *testing.T) {
	w := newWorld(t, "a")
	w.NodePools[0].Status.Conditions = []metav1.Condition{{Type: "NodeClassReady", Status: metav1.ConditionFalse, Message: "no subnets"}}
	w.after(0, "Misconfigured", "NoNodePlanned")
	// Only a launch can mend this one.
	w.NodePools[0].Status.Conditions = []metav1.Condition{{Type: "NodeRegistrationHealthy", Status: metav1.ConditionFalse}}
	w.after(0, "NodePlanned a in a")
}

func TestTheAPIServersClockDoesNotMatter(t *testing.T) {
	for _, behind := range []time.Duration{time.Minute, time.Hour, -time.Hour} {
		w := newWorld(t, "a")
		w.after(0, "NodePlanned a in a")
		w.NodeClaims[0].CreationTimestamp.Time = w.Now.Add(-behind)
		w.after(time.Second)
		w.restart()
		w.after(time.Second)
		w.register()
		w.after(15 * time.Minute)
		w.after(time.Second, "NodeNotReady delete", "NodePlanned a in b")
	}
}

func TestFourFailuresOfOneIncidentPauseAnOfferingOnce(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d", "e", "f", "g", "h")
	w.after(0, "NodePlanned a,b in a", "NodePlanned c,d in a", "NodePlanned e,f in a", "NodePlanned g,h in a")
	for _, claim := range w.NodeClaims {
		w.set(claim, `status: {conditions: [{type: Launched, status: "True"}]}`)
	}
	w.after(time.Second, "NodeLaunched", "NodeLaunched", "NodeLaunched", "NodeLaunched")
	// The deletions fail, and are repeated.
	w.Now = w.Now.Add(15 * time.Minute)
	for range 5 {
		w.Now = w.Now.Add(time.Second)
		if steps := w.provisioner.Follow(&w.Cluster); len(steps) != 4 || steps[3].Delete == nil || !strings.HasSuffix(steps[3].Event.Message, "not tried again for 3m0s") {
			t.Fatalf("got %+v, want four deletions with a pause of three minutes", steps)
		}
	}
	w.NodeClaims, w.Pods = nil, nil
	w.after(0)
	w.addTenant("a")
	w.after(3*time.Minute, "NodePlanned a in a")
}

func TestANodeClaimThatWasLostAfterItsLaunchIsNotReady(t *testing.T) {
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	w.reach(karpenterv1.Launched)
	w.NodeClaims[0].DeletionTimestamp = &metav1.Time{Time: w.Now}
	w.after(time.Minute, "NodeLaunched", "NodeNotReady", "NodePlanned a in b")
}

func TestOneTenantsFailedLaunchBansNoOfferingForAnother(t *testing.T) {
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	w.NodeClaims = nil
	w.addTenant("b")
	w.Pods[1].Spec.NodeSelector = map[string]string{corev1.LabelTopologyZone: "a"}
	w.Pods[0].Spec.NodeSelector = map[string]string{corev1.LabelTopologyZone: "b"}
	w.after(0, "LaunchFailed", "NodePlanned b in a")
	if due := w.provisioner.NextPlan(w.Now, w.Pods); due.After(w.Now.Add(time.Second)) {
		t.Errorf("the other namespace's plan is due in %s", due.Sub(w.Now))
	}
	w.after(time.Second, "NodePlanned a in b")
}

func TestANodeThatADevicePluginHasTakenIsNotReady(t *testing.T) {
	fence := []resourceapi.DeviceTaint{{Key: "gpu.apportion.dev/device-plugin", Value: "active", Effect: resourceapi.DeviceTaintEffectNoSchedule}}
	for name, take := range map[string]func(*world){
		"at once": func(w *world) {
			w.register()
			w.Slices[0].Spec.Devices = []resourceapi.Device{{Name: "g0", Taints: fence}, {Name: "g1", Taints: fence}}
			w.after(15 * time.Minute)
		},
		"after it was initialized": func(w *world) {
			w.initialize()
			w.Slices[0].Spec.Devices[1].Taints = fence
			w.after(119 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "a")
			w.after(0, "NodePlanned a in a")
			if got := w.NodeClaims[0].Labels["nvidia.com/gpu.deploy.device-plugin"]; got != "false" {
				t.Errorf("the label for the GPU Operator is %q", got)
			}
			take(w)
			w.Now = w.Now.Add(time.Second)
			if got := w.apply(w.provisioner.Follow(&w.Cluster)); !slices.Equal(got, []string{"NodeNotReady delete"}) {
				t.Fatal(got)
			}
			w.wantMessage("gpu.apportion.dev/device-plugin=active, so a device plugin runs there")
		})
	}
}

func TestATaintWithoutEffectDoesNotHoldANodeBack(t *testing.T) {
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	w.register()
	w.Slices[0].Spec.Devices = []resourceapi.Device{{Name: "g0"}, {Name: "g1", Taints: []resourceapi.DeviceTaint{{Key: "health", Effect: resourceapi.DeviceTaintEffectNone}}}}
	w.after(0, "untaint apportion.dev/slices-pending")
}

func TestACordonOfGPUsCostsNoNode(t *testing.T) {
	cordon := []resourceapi.DeviceTaint{{Key: "d/cordoned", Effect: resourceapi.DeviceTaintEffectNoSchedule}}
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	w.register()
	w.Slices[0].Spec.Devices = []resourceapi.Device{{Name: "g0", Taints: cordon}, {Name: "g1", Taints: cordon}}
	w.after(0, "untaint apportion.dev/slices-pending")

	w.NodeClaims, w.Nodes[0].Spec.Taints = nil, nil
	w.restart()
	w.after(0)
	cordon[0].Key = "d/health"
	w.after(0, "NodePlanned a in a")
}

func TestNodeClaimsShareTheirTaintsAndNodesDoNot(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	w.after(0, "NodePlanned a,b in a", "NodePlanned c in a")
	if first, second := w.NodeClaims[0].Spec.Taints, w.NodeClaims[1].Spec.Taints; !slices.Equal(first, second) {
		t.Errorf("the taints %v and %v need a launch template each", first, second)
	}
	w.initialize()
	name := w.NodeClaims[0].Name
	if taints, tolerations := w.Nodes[0].Spec.Taints, w.Pods[0].Spec.Tolerations; len(taints) != 1 || taints[0].Value != name || tolerations[0].Value != name {
		t.Errorf("got %v and %v, want the value %s", taints, tolerations, name)
	}
}

func TestANodeClaimKeepsWhatItsPoolsTemplateHas(t *testing.T) {
	const (
		team     = "{key: team, effect: NoSchedule}"
		network  = "{key: network, effect: NoExecute}"
		pending  = "{key: apportion.dev/slices-pending, effect: NoSchedule}"
		reserved = "{key: apportion.dev/reserved, value: launching, effect: NoSchedule}"
	)
	for name, startupTaints := range map[string]string{
		"another startup taint":     network,
		"the provisioner's as well": network + ", " + pending,
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "a")
			w.set(w.NodePools[0], `spec: {template: {metadata: {labels: {team: red}, annotations: {karpenter.sh/do-not-disrupt: "true", owner: blue}}, spec: {taints: [%s], startupTaints: [%s]}}}`, team, startupTaints)
			// A pod need not tolerate startup taints.
			w.set(w.Pods[0], "spec: {tolerations: [{key: team, operator: Exists}]}")
			w.after(0, "NodePlanned a in a")

			claim := w.NodeClaims[0]
			want := decode[karpenterv1.NodeClaimSpec](t, "{taints: [%s, %s], startupTaints: [%s, %s]}", team, reserved, network, pending)
			if !slices.Equal(claim.Spec.Taints, want.Taints) || !slices.Equal(claim.Spec.StartupTaints, want.StartupTaints) {
				t.Errorf("the taints are %v, and the startup taints %v", claim.Spec.Taints, claim.Spec.StartupTaints)
			}
			if claim.Labels["team"] != "red" || claim.Annotations["owner"] != "blue" || claim.Annotations[provision.KeepAnnotation] != "true" {
				t.Errorf("the labels are %v, and the annotations %v", claim.Labels, claim.Annotations)
			}
		})
	}
}

func TestAReleasedVersionsNodeClaimIsFollowedToItsEnd(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.Pods[0].UID, w.Pods[1].UID = "c2a9e6f0-1b7d-4e38-8f04-5e6d7c8b9a01", "0e4b7a13-92cd-4f6a-b1d8-3c5f7e9a2b46"
	claim := &karpenterv1.NodeClaim{}
	w.must(json.Unmarshal(samples.Read(t, "first/nodeclaim.json"), claim))
	claim.Status.Conditions, claim.Labels[corev1.LabelInstanceTypeStable] = nil, "m"
	claim.Spec.StartupTaints = []corev1.Taint{{Key: "apportion.dev/slices-pending", Effect: corev1.TaintEffectNoSchedule}}
	w.NodeClaims = []*karpenterv1.NodeClaim{claim}
	w.after(0)
	w.initialize()
	w.Pods[0].Spec.NodeName = "node"
	w.after(0, "admit b")
	w.Pods[1].Spec.NodeName = "node"
	w.after(0, released)
}

func TestANodeWhosePodIsNoLongerNamedIsNotDeleted(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.after(0, "NodePlanned a,b in a")
	w.initialize()
	// The released version dropped bound pods from the annotation when it added one.
	w.Pods[0].Spec.NodeName, w.NodeClaims[0].Annotations[provision.PodsAnnotation] = "node", "b"
	w.restart()
	w.after(0, "admit b")
	w.after(2*time.Minute, "NodeNotUsed", released)
}

func TestANodeThatAnotherPodsClaimTookStaysAndItsOwnPodGetsTheNext(t *testing.T) {
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	w.initialize()
	w.addTenant("b")
	w.Pods[1].Spec.NodeName, w.Nodes[0].Status.Allocatable["pods"] = "node", resource.MustParse("1")
	w.after(2*time.Minute, "NodeNotUsed", released, "NodePlanned a in a")
}

func TestAPodThatIsBoundElsewhereIsNoFailure(t *testing.T) {
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	w.initialize()
	if awaited := w.provisioner.Awaited(); len(awaited) != 1 || awaited[0].Name != "a" {
		t.Errorf("awaited are %v", awaited)
	}
	w.Pods[0].Spec.NodeName = "elsewhere"
	w.after(0, released)
	if record, err := w.provisioner.Record(); string(record) != `{"version":1}` {
		t.Errorf("the record is %s (%v)", record, err)
	}
}

func TestARefusedNodeClaimIsToldAndLeadsToTheNextOffering(t *testing.T) {
	w := newWorld(t, "a")
	steps, err := w.provisioner.Plan(t.Context(), &w.Cluster)
	w.must(err)
	event, told := w.provisioner.Refused(steps[0], errors.New("no spot here"))
	if !told || event.Reason != provision.LaunchFailed || !strings.Contains(event.Message, "no spot here") || event.About[0].Name != "a" {
		t.Errorf("got %+v", event)
	}
	w.after(time.Second, "NodePlanned a in b")
}

func TestARefusedTolerationIsToldAndRetriedAfterAMinute(t *testing.T) {
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	w.initialize()
	event, told := w.provisioner.Refused(provision.Step{Tolerate: w.Pods[0]}, errors.New("not allowed"))
	if !told || event.Reason != provision.TolerationRefused || event.About[0].Name != "a" {
		t.Errorf("got %+v", event)
	}
	w.Pods[0].Spec.Tolerations = nil
	w.after(59 * time.Second)
	w.after(time.Second, "admit a")
}

func TestAPlanThatTookLongNominatesNobodyForANodeThatWasReleased(t *testing.T) {
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	w.addPods("b")
	before := w.Cluster
	before.NodeClaims, before.Pods = []*karpenterv1.NodeClaim{cloneClaim(w.NodeClaims[0])}, []*corev1.Pod{w.Pods[0].DeepCopy(), w.Pods[1].DeepCopy()}
	planning := w.provisioner.BeginPlan(&before)
	planning.Run(t.Context())
	w.provisioner.Done(provision.Step{Release: w.NodeClaims[0]})
	if steps, err := w.provisioner.EndPlan(planning); err != nil || len(steps) > 0 {
		t.Errorf("got %+v, %v", steps, err)
	}
}

func TestAPodWithACostlySelectorIsLeftOutAndDelaysNobody(t *testing.T) {
	w := newWorld(t, "a")
	w.addTenant("b")
	numbers := "[" + strings.Repeat("1,", 39) + "1]"
	request := w.ClaimTemplates[1].Spec.Spec.Devices.Requests[0].Exactly
	for i := range 32 {
		request.Selectors = append(request.Selectors, resourceapi.DeviceSelector{CEL: &resourceapi.CELDeviceSelector{
			Expression: fmt.Sprintf("%s.all(x, %[1]s.all(y, %[1]s.all(z, x + y + z > -%d)))", numbers, i),
		}})
	}
	w.options.PodTimeLimit = 50 * time.Millisecond
	w.restart()
	w.after(0, "NodePlanned a in a", "PlanTimedOut")
	w.reach(karpenterv1.Launched)
	// It would now be planned at once, if it were planned.
	request.Selectors = nil
	w.after(9*time.Minute, "NodeLaunched")
	w.after(time.Minute, "NodeAwaited a,b")
}

// Until its NVIDIA driver works, a node has no pool, or an empty one if 0.13.0 has published it.
func TestANodeWithoutItsDriverIsAwaitedWithAndWithoutAPool(t *testing.T) {
	for _, pools := range []int{0, 1} {
		w := newWorld(t, "a")
		w.after(0, "NodePlanned a in a")
		w.register()
		w.Slices[0].Spec.Devices = nil
		w.Slices = w.Slices[:pools]

		w.after(15 * time.Minute)
		w.after(time.Second, "NodeNotReady delete", "NodePlanned a in b")
	}
}
