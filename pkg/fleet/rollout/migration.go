package rollout

import (
	"cmp"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// The steps of a migration, and of the way back.
const (
	// switching lasts until the device plugin and its pods are gone.
	switching = "Switching"
	switched  = "Switched"
	// returning lasts until the claims have ended, and returned until the device plugin offers GPUs.
	returning = "Returning"
	returned  = "Returned"
)

// pluginPatience is how long a device plugin may take to leave a node, or to come back.
const pluginPatience = 5 * time.Minute

func (n *Node) staysWithPlugin() bool { return n.Object.Labels[fleet.LabelMigrate] == "false" }

func (at note) pluginKey() string { return cmp.Or(at.PluginKey, fleet.LabelDevicePlugin) }

// startMigration takes the device plugin off a node, if it is the node's turn.
func (r *round) startMigration(n *Node) {
	m := r.spec.Migration
	if m.Mode != fleet.ModeReplace || n.Status.Migration != fleet.MigrationFenced || n.staysWithPlugin() || n.note(fleet.AnnotationMigration).Step != "" {
		return
	}
	off := cmp.Or(m.DevicePluginOffLabel, &fleet.NodeLabel{Key: fleet.LabelDevicePlugin, Value: "false"})
	// While NVIDIA's operator has paused the plugin, it is going to write the label itself.
	label := n.Object.Labels[fleet.LabelDevicePlugin]
	busy := label != "" && label != "true" || n.note(fleet.AnnotationUpgrade).Step != ""
	if m.Pause || busy || !n.works() || r.switching >= max(m.MaxParallel, 1) {
		r.WaitingToMove = append(r.WaitingToMove, n.Object.Name)
		return
	}
	at := note{PluginLabel: n.Object.Labels[off.Key]}
	if off.Key != fleet.LabelDevicePlugin {
		at.PluginKey = off.Key
	}
	r.enter(n, fleet.AnnotationMigration, at, switching)
	metav1.SetMetaDataLabel(&n.Object.ObjectMeta, off.Key, off.Value)
	n.event(fleet.MigrationStarted, "The device plugin is taken off the node; its pods keep running")
	r.migrate(n)
}

// migrate continues a node's migration that is in progress.
func (r *round) migrate(n *Node) {
	at := n.note(fleet.AnnotationMigration)
	switch at.Step {
	case "":
	case switching, switched:
		if n.staysWithPlugin() {
			r.enter(n, fleet.AnnotationMigration, at, returning)
			n.Object.Annotations[fleet.AnnotationFence] = "true"
			n.event(fleet.ReturnStarted, "The node takes no more claims, and goes back to the device plugin when they have ended")
			r.Moving = append(r.Moving, n.says(n.waitsForBlockers()))
		} else if at.Step == switching {
			r.switchOver(n, at)
		}
	case returning:
		r.giveBack(n, at)
	case returned:
		r.awaitPlugin(n, at)
	default:
		r.unknownStep(n, fleet.AnnotationMigration)
	}
}

func (r *round) switchOver(n *Node, at note) {
	m, waits := r.spec.Migration, n.waitsForBlockers()
	switch n.Status.Migration {
	case fleet.MigrationMigrated:
		r.enter(n, fleet.AnnotationMigration, at, switched)
		n.event(fleet.MigrationFinished, "No pod of the device plugin is left")
		return
	case fleet.MigrationDraining:
		if m.Deadline != nil && r.overdue(at, m.Deadline.Duration) {
			r.stuck(n, fleet.DeadlinePassed, "is past its deadline and "+waits)
			if m.Mode == fleet.ModeReplace && !m.Pause {
				r.evict(n)
			}
		}
	default:
		waits = "waits for the device plugin to leave"
		if r.overdue(at, pluginPatience) {
			r.stuck(n, fleet.DevicePluginStuck, "still has the device plugin; give its DaemonSet the node affinity "+at.pluginKey()+" NotIn "+n.Object.Labels[at.pluginKey()]+
				", or set migration.devicePluginOffLabel to a label that it honors")
		}
	}
	r.switching++
	r.Moving = append(r.Moving, n.says(waits))
}

func (r *round) giveBack(n *Node, at note) {
	switch {
	case !n.staysWithPlugin():
		r.enter(n, fleet.AnnotationMigration, at, switching)
		delete(n.Object.Annotations, fleet.AnnotationFence)
		r.switching++
	case n.Status.Migration == fleet.MigrationReturning && n.empty():
		r.enter(n, fleet.AnnotationMigration, at, returned)
		if n.Object.Labels[at.pluginKey()] = at.PluginLabel; at.PluginLabel == "" {
			delete(n.Object.Labels, at.pluginKey())
		}
	}
	r.Moving = append(r.Moving, n.says(n.waitsForBlockers()))
}

// awaitPlugin keeps the fence closed until the device plugin does so itself.
func (r *round) awaitPlugin(n *Node, at note) {
	offered := false
	for name, amount := range n.Object.Status.Allocatable {
		offered = offered || amount.Sign() > 0 && (strings.HasPrefix(string(name), "nvidia.com/gpu") || strings.HasPrefix(string(name), "nvidia.com/mig-"))
	}
	if offered || !n.staysWithPlugin() {
		delete(n.Object.Annotations, fleet.AnnotationFence)
		delete(n.Object.Annotations, fleet.AnnotationMigration)
		n.event(fleet.ReturnFinished, "The node is left to the device plugin")
		return
	}
	r.Moving = append(r.Moving, n.says("waits for the device plugin to come back"))
	if r.overdue(at, pluginPatience) {
		r.stuck(n, fleet.DevicePluginStuck, "is still without the device plugin; install it, or remove the label "+fleet.LabelMigrate)
	}
}
