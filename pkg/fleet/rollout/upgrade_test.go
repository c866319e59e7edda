package rollout

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func upgrading(t *testing.T) *world {
	return newWorld(t, fleet.GPUFleetSpec{Driver: fleet.Driver{Version: "590"}})
}

// installOnA takes node a to the new driver, with which so many of its GPUs are healthy.
func (w *world) installOnA(healthy int32) {
	w.Helper()
	w.a.Status.ListsClaims = true
	w.step("a UpgradeInstalling")
	w.a.Status.InstalledDriverVersion, w.a.Status.DriverVersion, w.a.Status.HealthyGPUs = "590", "590", healthy
	w.step("")
}

func TestADriverThatBreaksGPUsReachesOneNode(t *testing.T) {
	w := upgrading(t)
	w.step("a UpgradeStarted")
	w.installOnA(7)
	w.step("")
	w.is(w.last.Upgrading, "[a waits for its GPUs: 7 are healthy with the new NVIDIA driver, and 8 must be]")

	w.a.Status.HealthyGPUs = 0
	delete(w.a.Object.Annotations, fleet.AnnotationUpgrade)
	w.step("")
	w.contains(w.condition("Progressing"), "count against upgrade.maxUnavailable: a")
	w.spec.Upgrade.MaxUnavailable = 2
	w.step("b UpgradeStarted")
}

func TestAGPUThatFailedUnderTheOldDriverDoesNotHoldTheUpgrade(t *testing.T) {
	w := upgrading(t)
	w.a.Status.HealthyGPUs = 7
	w.step("a UpgradeStarted")
	w.a.Status.HealthyGPUs = 6
	w.installOnA(6)
	w.step("a UpgradeFinished, b UpgradeStarted")
}

func TestRefusedPartitionsDoNotHoldTheUpgrade(t *testing.T) {
	w := upgrading(t)
	w.step("a UpgradeStarted")
	w.installOnA(8)
	w.a.set("Probe", "False", fleet.CDISpecFailed)
	w.step("")
	w.a.set("Probe", "False", fleet.PartitionsRefused)
	w.step("a UpgradeFinished, b UpgradeStarted")
}

func TestANodeWithoutAUsableDriverGoesFirst(t *testing.T) {
	w := upgrading(t)
	w.b.set("Driver", "False", fleet.DriverMismatch)
	w.step("b UpgradeStarted")
}

func TestANoteWithoutANumberOfGPUsNeedsOneHealthy(t *testing.T) {
	w := upgrading(t)
	w.a.Object.Annotations = map[string]string{fleet.AnnotationUpgrade: `{"step":"Verifying","since":"2001-09-09T01:46:40Z","cordoned":true}`}
	w.a.Status.InstalledDriverVersion, w.a.Status.DriverVersion, w.a.Status.HealthyGPUs = "590", "590", 0
	w.step("")
	w.a.Status.HealthyGPUs = 1
	w.step("a UpgradeFinished, b UpgradeStarted")
}

func TestCancellingAnUnknownStepTakesTheDriverBack(t *testing.T) {
	for _, text := range []string{`{"step":"Rebooting"}`, `{"version":2,"step":"Installing"}`, "{"} {
		w := newWorld(t, fleet.GPUFleetSpec{})
		w.a.Object.Annotations = map[string]string{fleet.AnnotationUpgrade: text, fleet.AnnotationRelease: "all"}
		w.a.Object.Labels[fleet.LabelInstallDriver] = "590"
		w.step("a UpgradeCancelled")
		w.is([]any{w.a.Object.Labels, w.a.Object.Annotations}, "[map[] map[]]")
	}
}

func TestTheDriverIsNotSwappedUnderAPodThatIsAboutToStart(t *testing.T) {
	w := upgrading(t)
	w.spec.Upgrade.Evict = true
	w.step("a UpgradeStarted")
	w.a.Status.ListsClaims, w.a.Claimants = true, []*corev1.Pod{claimant("starting")}
	w.is(w.a.NeedsClaimants(w.spec), "true")
	w.step("")
	w.now = w.now.Add(time.Hour)
	w.step("evict team/starting, DeadlinePassed")
	w.is(w.a.UIDs, "map[team/starting:uid-starting]")
	w.a.Claimants = nil
	w.step("a UpgradeInstalling")
}

func TestBrokenNodesAreRepairedOneAtATime(t *testing.T) {
	w := upgrading(t)
	w.a.set("Driver", "False", fleet.DriverMismatch)
	w.b.set("Driver", "False", fleet.DriverMismatch)
	w.step("a UpgradeStarted")
	w.is(w.last.WaitingToUpgrade, "[b]")
}

// installingOnA has a node whose installer does not finish.
func installingOnA(t *testing.T) *world {
	w := upgrading(t)
	w.spec.Upgrade.Deadline = &metav1.Duration{Duration: 24 * time.Hour}
	w.step("a UpgradeStarted")
	w.a.Status.ListsClaims = true
	w.step("a UpgradeInstalling")
	return w
}

// The kubelet plugin takes its driver back 30 minutes after the last new request. Nothing else changes
// meanwhile, so the operator runs only when it has asked to.
func TestTheReleaseIsRenewedBeforeItExpires(t *testing.T) {
	w := installingOnA(t)
	request := w.a.Object.Annotations[fleet.AnnotationRelease]
	requested := w.now

	for end := w.now.Add(3 * time.Hour); w.now.Before(end); {
		w.now = w.now.Add(max(w.last.Again, time.Second))
		if age := w.now.Sub(requested); age >= 30*time.Minute {
			t.Fatalf("the request %q is %s old", request, age)
		}

		w.step("")
		if now := w.a.Object.Annotations[fleet.AnnotationRelease]; now != request {
			request = now
			requested = w.now
		}
	}
}

func TestTheReleaseIsNotRenewedUnderAPod(t *testing.T) {
	for name, block := range map[string]func(*Node){
		"the API server shows the pod": func(n *Node) { n.Claimants = []*corev1.Pod{claimant("late")} },
		"the node reports the pod":     func(n *Node) { n.Status.Blockers = []string{"team/late"} },
		"the pods cannot be read":      func(n *Node) { n.ClaimantsUnknown = true },
	} {
		t.Run(name, func(t *testing.T) {
			w := installingOnA(t)
			block(w.a)
			w.now = w.now.Add(25 * time.Minute)
			w.step("")
			w.is(w.a.Object.Annotations[fleet.AnnotationRelease], "all")
		})
	}
}
