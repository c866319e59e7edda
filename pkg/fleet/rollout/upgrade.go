package rollout

import (
	"cmp"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// The steps of a driver upgrade.
const (
	draining   = "Draining"
	installing = "Installing"
	verifying  = "Verifying"
)

// nvidiaUpgrades is on the nodes whose driver NVIDIA's GPU operator upgrades, with a cordon of its own.
const nvidiaUpgrades = "nvidia.com/gpu-driver-upgrade-state"

// startUpgrade cordons a node with another driver, if it is the node's turn.
func (r *round) startUpgrade(n *Node) {
	has, wanted := n.Status.DriverVersion, r.spec.Driver.Version
	if wanted == "" || has == "" || has == wanted || n.Object.Labels[nvidiaUpgrades] != "" || n.note(fleet.AnnotationUpgrade).Step != "" {
		return
	}
	migration := n.note(fleet.AnnotationMigration).Step
	if u := r.spec.Upgrade; u.Pause || !n.reports() || migration != "" && migration != switched || len(r.Upgrading) >= int(max(u.MaxUnavailable, 1)) {
		r.WaitingToUpgrade = append(r.WaitingToUpgrade, n.Object.Name)
		return
	}
	r.enter(n, fleet.AnnotationUpgrade, note{Cordoned: !n.Object.Spec.Unschedulable}, draining)
	n.Object.Spec.Unschedulable = true
	n.event(fleet.UpgradeStarted, "The node is cordoned to go from NVIDIA driver %s to %s", has, wanted)
	r.Upgrading = append(r.Upgrading, n.says(n.waitsForBlockers()))
}

// upgrade continues a node's upgrade that is in progress.
func (r *round) upgrade(n *Node) {
	at, wanted := n.note(fleet.AnnotationUpgrade), r.spec.Driver.Version
	installed := n.reports() && n.Status.InstalledDriverVersion == wanted
	switch {
	case at.Step == "":
		return
	case at.Step != draining && at.Step != installing && at.Step != verifying:
		r.unknownStep(n, fleet.AnnotationUpgrade)
		r.Upgrading = append(r.Upgrading, n.says("waits for an administrator"))
		return
	case wanted == "":
		n.CancelUpgrade()
		return
	case at.Step != installing && n.Status.DriverVersion == wanted && n.works():
		n.endUpgrade(at)
		n.event(fleet.UpgradeFinished, "The node runs NVIDIA driver %s and has passed the probe", wanted)
		return
	case at.Step == installing && installed:
		n.takeDriverBack()
		r.enter(n, fleet.AnnotationUpgrade, at, verifying)
	case at.Step == installing:
		metav1.SetMetaDataLabel(&n.Object.ObjectMeta, fleet.LabelInstallDriver, wanted)
	case n.empty() && (at.Step == draining || !installed):
		r.enter(n, fleet.AnnotationUpgrade, at, installing)
		n.Object.Annotations[fleet.AnnotationRelease] = "all"
		metav1.SetMetaDataLabel(&n.Object.ObjectMeta, fleet.LabelInstallDriver, wanted)
		n.event(fleet.UpgradeInstalling, "No pod holds a GPU; NVIDIA driver %s can be installed", wanted)
	}
	r.awaitUpgrade(n)
}

func (r *round) awaitUpgrade(n *Node) {
	at, u := n.note(fleet.AnnotationUpgrade), r.spec.Upgrade
	waits := map[string]string{
		draining:   n.waitsForBlockers(),
		installing: "waits for NVIDIA driver " + r.spec.Driver.Version + " to be installed",
		verifying:  "waits for the new NVIDIA driver to pass the probe",
	}[at.Step]
	r.Upgrading = append(r.Upgrading, n.says(waits))
	if r.overdue(at, cmp.Or(u.Deadline, &metav1.Duration{Duration: time.Hour}).Duration) {
		r.stuck(n, fleet.DeadlinePassed, "is past its deadline and "+waits)
		if at.Step == draining && u.Evict && !u.Pause {
			r.evict(n)
		}
	}
}

// CancelUpgrade undoes what an upgrade has done to the Node, if one is under way.
func (n *Node) CancelUpgrade() {
	if at := n.note(fleet.AnnotationUpgrade); at.Step != "" {
		n.endUpgrade(at)
		n.event(fleet.UpgradeCancelled, "The node keeps the NVIDIA driver that it has")
	}
}

func (n *Node) endUpgrade(at note) {
	if at.Step == installing {
		n.takeDriverBack()
	}
	if at.Cordoned {
		n.Object.Spec.Unschedulable = false
	}
	delete(n.Object.Annotations, fleet.AnnotationUpgrade)
}

func (n *Node) takeDriverBack() {
	delete(n.Object.Annotations, fleet.AnnotationRelease)
	delete(n.Object.Labels, fleet.LabelInstallDriver)
}
