package operator

import (
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// This file has the promises, by their numbers in the manual. It reads only the machines and what an
// administrator can see, and calls nothing of the operator.

// minutesToFinish allows twelve minutes for each node after the last incident, and one renewal of a release.
const minutesToFinish = 12*nodeCount + 20

func (w *world) require(holds bool, broken string) {
	if !holds && w.broken == "" {
		w.broken = "promise " + broken
		w.logf("%s", w.broken)
	}
}

func upgrading(n *corev1.Node) bool   { return n.Annotations[fleet.AnnotationUpgrade] != "" }
func pluginIsOff(n *corev1.Node) bool { return n.Labels[fleet.LabelDevicePlugin] == "false" }
func switching(n *corev1.Node) bool {
	return strings.Contains(n.Annotations[fleet.AnnotationMigration], `"Switching"`)
}

// checkChange compares a Node with what it was before a round.
func (w *world) checkChange(m *machine, before *corev1.Node) {
	spec := w.object.Spec
	installer := m.node.Labels[fleet.LabelInstallDriver]
	requested := installer != "" && installer != before.Labels[fleet.LabelInstallDriver]
	w.require(!requested || !w.claimed(m), "1: an installer is requested under a claim")
	w.require(!pluginIsOff(before) || pluginIsOff(m.node) || !w.claimed(m), "1: the device plugin is restored under a claim")
	w.require(!m.cordonedByAdmin || m.node.Spec.Unschedulable, "3: an earlier cordon is lifted")

	if m.node.Annotations[fleet.AnnotationUpgrade] != before.Annotations[fleet.AnnotationUpgrade] {
		m.changed = w.now
	}
	if m.cachedGPUNode == nil {
		return
	}

	// The exemptions go by what the node has reported, as far as the operator can know.
	reported := m.cachedGPUNode.Status
	begins := upgrading(m.node) && !upgrading(before)
	if begins || requested {
		m.wasBroken = reported.HealthyGPUs == 0 || (m.wasBroken && !begins)
	}
	if begins {
		counts := w.countsAsUnavailable
		if isRepair := reported.HealthyGPUs == 0; isRepair {
			counts = w.countsAsUpgrading
		}
		w.require(!spec.Upgrade.Pause, "2: an upgrade begins in a pause")
		w.require(w.others(m, counts) < max(1, spec.Upgrade.MaxUnavailable), "2: an upgrade begins beyond maxUnavailable")
	}

	catchesUp := reported.Migration != fleet.MigrationFenced
	if pluginIsOff(m.node) && !pluginIsOff(before) && before.Annotations[fleet.AnnotationMigration] == "" && !catchesUp {
		moving := w.others(m, func(o *machine) bool { return switching(o.node) && o.endFailed != w.now })
		w.require(!spec.Migration.Pause, "2: a migration begins in a pause")
		w.require(reported.FencedBy == fleet.FencedByMissingLabel || moving < max(1, spec.Migration.MaxParallel), "2: a migration begins beyond maxParallel")
	}
}

// checkOffLabel has promise 5, which holds when the operator works and sees the cluster as it is.
func (w *world) checkOffLabel(m *machine, before *corev1.Node) {
	if w.object.Spec.Migration.Mode != fleet.ModeReplace && !w.disturbed() {
		w.require(!m.devicePlugin || pluginIsOff(before) || !pluginIsOff(m.node), "5: a node is taken from a running device plugin")
	}

	m.openFor++
	if w.disturbed() || !w.during(pluginDisabled, nil) || !w.pluginRuns(m) || !m.takesClaims || m.node.Labels[fleet.LabelMigrate] == "false" {
		m.openFor = 0
	}
	w.require(m.openFor < 2 || pluginIsOff(m.node), "5: a device plugin that is enabled again would start beside claims")
}

// disturbed is true unless the operator runs and can see and change the cluster.
func (w *world) disturbed() bool {
	return slices.ContainsFunc([]kind{operatorDown, staleNodes, staleStatus, failedWrite, failedList}, func(k kind) bool { return w.during(k, nil) })
}

// others counts machines other than m. Nodes begin in the order of their names, so it leaves out later
// ones that began in this round. They get their own check.
func (w *world) others(m *machine, counts func(*machine) bool) (count int32) {
	for _, o := range w.joined() {
		beganLater := o.name > m.name && o.cachedNode != nil && o.wrote == w.now && !upgrading(o.cachedNode) && !switching(o.cachedNode)
		if o != m && !beganLater && counts(o) {
			count++
		}
	}
	return count
}

// countsAsUpgrading excuses one node for each write of an upgrade's end that has failed in this round.
func (w *world) countsAsUpgrading(m *machine) bool { return upgrading(m.node) && m.endFailed != w.now }

// countsAsUnavailable has the limits of promise 2. Each excuses one node, while its cause lasts.
func (w *world) countsAsUnavailable(m *machine) bool {
	sickened := m.driver == w.object.Spec.Driver.Version && m.driver == versions[sickening]
	switch {
	case w.countsAsUpgrading(m):
		return true
	case m.forgotten:
		return false
	case sickened:
		return !m.wasBroken
	}

	cacheShowsIt := m.driver == versions[fatal] || (m.cachedNode != nil && m.cachedNode.Status.Conditions[0].Status != corev1.ConditionTrue)
	return w.crashed(m) && cacheShowsIt
}

func (w *world) checkEviction() {
	w.require(w.object.Spec.Upgrade.Evict, "2: a pod is evicted without a deadline")
	w.require(!w.during(pause, nil), "2: a pod is evicted in a pause")
}

var wayOut = regexp.MustCompile(`drain the node|check your installer|see apportion doctor|repair or delete`)

// checkStatus wants the GPUFleet to name what waits, whenever the operator runs and can see the cluster.
func (w *world) checkStatus() {
	if w.disturbed() {
		return
	}
	nodes := w.joined()
	conditions := w.object.Status.Conditions
	wanted := w.object.Spec.Driver.Version
	says := meta.FindStatusCondition(conditions, fleet.ConditionProgressing).Message

	outdated := slices.IndexFunc(nodes, func(m *machine) bool {
		return wanted != "" && m.driver != wanted && w.pluginRuns(m) && m.releasedUntil <= w.now
	})
	if i := slices.IndexFunc(nodes, func(m *machine) bool { return upgrading(m.node) }); i >= 0 {
		named := slices.IndexFunc(nodes, func(m *machine) bool { return upgrading(m.node) && strings.HasPrefix(says, m.name+" waits for ") })
		w.require(named >= 0, "4: no upgrading node is named")
		w.require(named < 0 || w.now <= nodes[named].changed+60 || wayOut.MatchString(says), "4: no way out is named after the deadline")
	} else if outdated >= 0 {
		busy := w.during(pause, nil) || meta.IsStatusConditionTrue(conditions, fleet.ConditionMigrating)
		w.require(says != "" && (busy || wayOut.MatchString(says)), "4: the upgrade waits without a way out")
	}

	if slices.ContainsFunc(nodes, func(m *machine) bool { return switching(m.node) }) {
		w.require(strings.Contains(meta.FindStatusCondition(conditions, fleet.ConditionMigrating).Message, " waits for "), "4: no moving node is named")
	}
}

// unfinished is empty if all nodes are as the GPUFleet wants them.
func (w *world) unfinished() string {
	spec := w.object.Spec
	for _, m := range w.joined() {
		switch n := m.node; {
		case upgrading(n) || (spec.Driver.Version != "" && m.driver != spec.Driver.Version):
			return "a node does not finish its upgrade"
		case n.Spec.Unschedulable && !m.cordonedByAdmin:
			return "a node stays cordoned"
		case switching(n) || (spec.Migration.Mode == fleet.ModeReplace && !m.takesClaims):
			return "a node does not finish its migration"
		case !m.takesClaims && !m.devicePlugin:
			return "a node offers no GPUs"
		case n.Annotations[fleet.AnnotationRelease]+n.Annotations[fleet.AnnotationFence]+n.Labels[fleet.LabelInstallDriver] != "":
			return "a label or an annotation is left"
		}
	}
	return ""
}
