package doctor

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/protocol/drivername"
	"apportion.dev/apportion/pkg/protocol/nodeproblem"
	"apportion.dev/apportion/pkg/util/display"
)

// migrationAdvice is the advice for each phase.
var migrationAdvice = map[string]string{
	fleet.MigrationUnknown:   "claims get no GPU; the node's Event FenceUnknown says what Apportion's kubelet plugin cannot read",
	fleet.MigrationFenced:    "claims get no GPU; remove the device plugin from the node, or set the GPUFleet's migration.mode to Replace",
	fleet.MigrationSwitching: "claims get the free GPUs 30 seconds after the device plugin has left",
	fleet.MigrationDraining:  "claims get the free GPUs, and each other GPU after the pods that use it have terminated",
	fleet.MigrationReturning: "claims get no GPU; the device plugin may come back when nothing blocks the node",
}

// fencedAdvice takes the place of the phase's advice where no device plugin is the cause.
var fencedAdvice = map[string]string{
	fleet.FencedByDRADriver: "claims get no GPU while NVIDIA's DRA driver is on the node; after the pods that use that driver have terminated, remove NVIDIA's kubelet plugin; " +
		"see " + drivername.MoveGuide,
	fleet.FencedByMissingLabel: "claims get no GPU until the node has the label that keeps the device plugin away; " +
		"check that the operator runs, that the migration is not paused, and that the node has no label " + fleet.LabelMigrate + "=false",
}

// isReady is false if a node that has GPUs, or may have, is not ready or has a stuck pod.
func isReady(s fleet.GPUNodeStatus) bool {
	if s.BlockedBy == string(fleet.NoGPUs) {
		return true
	}
	return s.Stage == fleet.StageReady && !s.FencedWithClaims && len(s.StuckPods) == 0
}

// table is a table of nodes, followed by each node's problems, the findings of its status, and its warnings.
func table(nodes []fleet.GPUNode, problems map[string][]string, warnings Warnings) string {
	rows := [][]string{{"NAME", "GPUS", "PRODUCT", "DRIVER", "STAGE", "HEALTHY", "MIGRATION", "BLOCKED-BY", "DRIVER-ROOT"}}
	var advice strings.Builder
	for _, node := range nodes {
		s := node.Status
		row := []string{node.Name, fmt.Sprint(s.GPUs), s.Product, s.DriverVersion, s.Stage, fmt.Sprint(s.HealthyGPUs), s.Migration, s.BlockedBy, s.DriverRoot}
		for i := range row {
			row[i] = display.OrDash(display.Line(row[i]))
		}
		rows = append(rows, row)
		lines := warnings[node.Name]
		if s.BlockedBy != string(fleet.NoGPUs) {
			lines = append(findings(s), lines...)
		}
		var marked []string
		for _, problem := range problems[node.Name] {
			marked = append(marked, "Problem: "+problem)
		}
		for i, line := range append(marked, lines...) {
			if i == 0 {
				fmt.Fprintf(&advice, "\n%s\n", row[0])
			}
			fmt.Fprintf(&advice, "  %s\n", display.Line(line))
		}
	}
	return display.Table(rows) + advice.String()
}

func findings(s fleet.GPUNodeStatus) []string {
	var lines, effects []string
	for _, c := range s.Conditions {
		if c.Status == metav1.ConditionTrue {
			continue
		}
		since := ""
		if !c.LastTransitionTime.IsZero() {
			since = " since " + c.LastTransitionTime.UTC().Format(time.RFC3339)
		}
		lines = append(lines, fmt.Sprintf("%s: %s%s: %s", c.Type, c.Reason, since, c.Message))

		if problem, _ := nodeproblem.Of(fleet.Reason(c.Reason)); problem.Withholds != nodeproblem.Nothing {
			effects = append(effects, fmt.Sprintf("While %s lasts, new claims do not get %s.", c.Reason, problem.Withholds))
		}
	}
	lines = append(lines, effects...)

	if s.FencedWithClaims {
		lines = append(lines, "FencedWithClaims: another GPU plugin can allocate GPUs that claims already use; remove that plugin from the node, or delete the pods with claims")
	}
	if advice := cmp.Or(fencedAdvice[s.FencedBy], migrationAdvice[s.Migration]); advice != "" {
		lines = append(lines, s.Migration+": "+advice)
	}
	if s.HasMPSClients {
		lines = append(lines, "MPSClientsRemain: pods use NVIDIA's MPS daemon, and their GPU work stops when the daemon is removed; drain the node before you migrate it")
	}
	for _, pod := range s.StuckPods {
		lines = append(lines, fmt.Sprintf("Stuck: pod %s/%s cannot start with its GPU; delete it so that it is scheduled again", pod.Namespace, pod.Name))
	}
	if len(s.StuckPods) > 0 {
		lines = append(lines, "If a stuck pod has a resourceClaimName, its replacement gets the same GPU. Scale all workloads that use that claim to zero, wait for their pods to terminate, and scale them up again")
	}
	for _, c := range s.Channels {
		channel := fmt.Sprint("Channel ", c.Number)
		if c.All {
			channel = "All channels"
		}
		lines = append(lines, fmt.Sprintf("%s: ComputeDomain %s/%s", channel, c.Namespace, c.ComputeDomain))
	}
	if len(s.Blockers) > 0 {
		lines = append(lines, "Waits for: "+strings.Join(s.Blockers, ", "))
	}
	return lines
}
