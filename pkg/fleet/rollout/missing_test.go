package rollout

import (
	"testing"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestAMissingGPUHoldsNothingUp(t *testing.T) {
	for _, reason := range []fleet.Reason{fleet.GPUNotOffered, fleet.GPUUnhealthy} {
		lacksOne := func(w *world) *world {
			w.a.Status.GPUs = 7
			w.a.Status.HealthyGPUs = 7
			w.a.set("Hardware", "False", reason)
			return w
		}

		w := lacksOne(upgrading(t))
		w.step("a UpgradeStarted")
		w.installOnA(7)
		w.step("a UpgradeFinished, b UpgradeStarted")

		w = lacksOne(replacing(t))
		w.step("a MigrationStarted")
		w.a.Status.Migration = "Migrated"
		w.step("a MigrationFinished, b MigrationStarted")
		// Helm and GitOps tools wait for this condition.
		w.is(w.condition("Ready"), "True InOrder: ")
	}
}

func TestAMigrationDoesNotWaitForANodeWhoseOnlyGPUIsGone(t *testing.T) {
	w := replacing(t)
	w.a.Status.GPUs = 0
	w.a.Status.HealthyGPUs = 0
	w.a.set("Hardware", "False", fleet.GPUUnhealthy)
	w.a.set("Probe", "False", fleet.NotProbed)

	w.step("b MigrationStarted")
	w.is(w.last.WaitingToMove, "[]")
}

func TestAGPUOutOfServiceHoldsNoUpgradeUp(t *testing.T) {
	// The node's only GPU is broken, and the node has the new driver.
	w := upgrading(t)
	w.a.Status.DriverVersion = "590"
	w.a.Status.GPUs = 1
	w.a.Status.HealthyGPUs = 0
	w.a.set("Hardware", "False", fleet.GPUUnhealthy)
	w.step("")
	w.a.set("Hardware", "True", fleet.InOrder)
	w.a.set("OutOfService", "True", fleet.InOrder)
	w.step("b UpgradeStarted")

	// A GPU that is not out of service breaks with the new driver.
	w = upgrading(t)
	w.a.set("OutOfService", "True", fleet.InOrder)
	w.step("a UpgradeStarted")
	w.a.set("Hardware", "False", fleet.GPUUnhealthy)
	w.installOnA(7)
	w.a.set("Hardware", "True", fleet.InOrder)
	w.step("a UpgradeFinished, b UpgradeStarted")
}
