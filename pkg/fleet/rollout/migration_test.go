package rollout

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func replacing(t *testing.T) *world {
	return newWorld(t, fleet.GPUFleetSpec{Migration: fleet.Migration{Mode: "Replace"}})
}

// condition is the status, the reason and the message of one of the fleet's conditions.
func (w *world) condition(kind string) string {
	c := meta.FindStatusCondition(Status([]*Node{w.a, w.b}, w.last, nil).Conditions, kind)
	return string(c.Status) + " " + c.Reason + ": " + c.Message
}

func (w *world) contains(text, want string) {
	w.Helper()
	if !strings.Contains(text, want) {
		w.Fatalf("got %q, want %q in it", text, want)
	}
}

// claimant is a Job's pod in the namespace team.
func claimant(name string) *corev1.Pod {
	return &corev1.Pod{
		Namespace: "team", Name: name, UID: types.UID("uid-" + name), OwnerReferences: []metav1.OwnerReference{{Kind: "Job", Controller: new(true)}}}
}

func TestANewNodeDoesNotQueueBehindADrainingOne(t *testing.T) {
	for _, test := range []struct {
		name   string
		status func(*fleet.GPUNodeStatus)
		// running is what happens, and paused what happens in a pause.
		running, paused string
	}{
		{"it offers its GPUs", func(s *fleet.GPUNodeStatus) { s.Migration = "Migrated" }, "b MigrationFinished", "b MigrationFinished"},
		{"it offers some", func(s *fleet.GPUNodeStatus) { s.Migration = "Draining" }, "b MigrationStarted", "b MigrationStarted"},
		{"it waits for the label", func(s *fleet.GPUNodeStatus) { s.FencedBy = "MissingLabel" }, "b MigrationStarted", ""},
		{"the device plugin has come over claims", func(s *fleet.GPUNodeStatus) { s.FencedBy, s.FencedWithClaims = "DevicePlugin", true }, "b MigrationStarted, FencedWithClaims", "b MigrationStarted, FencedWithClaims"},
		{"the device plugin came first", func(s *fleet.GPUNodeStatus) { s.FencedBy = "DevicePlugin" }, "", ""},
		{"NVIDIA's DRA driver is there", func(s *fleet.GPUNodeStatus) { s.FencedBy = "DRADriver" }, "OtherDRADriver", "OtherDRADriver"},
		{"it has come over claims", func(s *fleet.GPUNodeStatus) { s.FencedBy, s.FencedWithClaims = "DRADriver", true }, "FencedWithClaims", "FencedWithClaims"},
	} {
		for pause, want := range map[bool]string{false: test.running, true: test.paused} {
			t.Run(test.name, func(t *testing.T) {
				w := replacing(t)
				w.step("a MigrationStarted")
				w.a.Status.Migration, w.spec.Migration.Pause = "Draining", pause
				test.status(&w.b.Status)
				w.step(want)
				if off := w.b.Object.Labels[fleet.LabelDevicePlugin] == "false"; off != strings.HasPrefix(want, "b ") {
					t.Errorf("the labels are %v", w.b.Object.Labels)
				}
			})
		}
	}
}

func TestNodesWithoutGPUsAreNotMoved(t *testing.T) {
	w := replacing(t)
	w.a.Status.FencedBy, w.b.Status.Migration = "MissingLabel", "Migrated"
	w.a.set("Hardware", "False", fleet.NoGPUs)
	w.b.set("Hardware", "False", fleet.NoGPUs)
	w.step("")
	w.is(w.condition("Migrating"), "False InOrder: ")
}

func TestAFenceThatClosesOverClaimsDegradesTheFleetInEveryMode(t *testing.T) {
	w := newWorld(t, fleet.GPUFleetSpec{})
	w.b.Status.FencedBy, w.b.Status.FencedWithClaims = "DevicePlugin", true
	w.step("FencedWithClaims")
	w.contains(w.condition("Degraded"), "True FencedWithClaims: b has a device plugin while claims hold its GPUs")
}

func TestAMovedNodeKeepsTheLabelThatIsInForce(t *testing.T) {
	w := replacing(t)
	labels := w.a.Object.Labels
	w.b.Object.Labels[fleet.LabelMigrate], w.a.Status.Migration = "false", "Migrated"
	w.step("a MigrationFinished")
	delete(labels, fleet.LabelDevicePlugin)
	w.step("")
	w.is(labels, "map[nvidia.com/gpu.deploy.device-plugin:false]")
	w.spec.Migration.DevicePluginOffLabel = &fleet.NodeLabel{Key: "example.com/off", Value: "yes"}
	w.step("")
	w.is(labels, "map[example.com/off:yes nvidia.com/gpu.deploy.device-plugin:false]")
	w.giveBackA()
	w.is(labels, "map[apportion.dev/migrate:false]")
}

// giveBackA takes node a to where the device plugin may come back.
func (w *world) giveBackA() {
	w.Helper()
	w.a.Object.Labels[fleet.LabelMigrate] = "false"
	w.step("a ReturnStarted")
	w.a.Status.Migration, w.a.Status.ListsClaims = "Returning", true
	w.step("")
}

func TestANodeThatWasMovedByHandGoesBack(t *testing.T) {
	for _, mode := range []string{"Fence", "Replace"} {
		w := newWorld(t, fleet.GPUFleetSpec{Migration: fleet.Migration{Mode: mode}})
		w.a.Object.Labels[fleet.LabelDevicePlugin], w.a.Status.Migration = "false", "Migrated"
		w.b.Object.Labels[fleet.LabelMigrate] = "false"
		w.giveBackA()
		w.is([]any{w.a.Object.Labels, w.a.Object.Annotations[fleet.AnnotationFence]}, "[map[apportion.dev/migrate:false] true]")
	}
}

func TestAPodThatIsNotPreparedYetKeepsTheDevicePluginAway(t *testing.T) {
	w := replacing(t)
	w.b.Object.Labels[fleet.LabelMigrate], w.a.Status.Migration = "false", "Migrated"
	w.step("a MigrationFinished")
	w.is(w.a.NeedsClaimants(w.spec), "false")
	w.a.Claimants = []*corev1.Pod{claimant("waits-for-a-volume")}
	w.giveBackA()
	w.is([]any{w.a.NeedsClaimants(w.spec), w.last.Moving}, "[true [a waits for team/waits-for-a-volume]]")
	w.a.Claimants, w.a.ClaimantsUnknown = nil, true
	w.step("")
	w.is(w.a.Object.Labels[fleet.LabelDevicePlugin], "false")
	w.a.ClaimantsUnknown = false
	w.step("")
	w.is(w.a.Object.Labels[fleet.LabelDevicePlugin], "")
}

func TestANodeIsNotMovedFromUnderMPSPods(t *testing.T) {
	w := replacing(t)
	w.a.Status.HasMPSClients, w.spec.Migration.MaxParallel = true, 2
	w.step("b MigrationStarted, MPSClientsRemain")
	w.a.Status.HasMPSClients = false
	w.step("a MigrationStarted")
}
