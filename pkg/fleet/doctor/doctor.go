// Package doctor tells an administrator what nodes lack and what to do about it.
package doctor

import (
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/internal/display"
)

// migrationAdvice is the advice for each phase.
var migrationAdvice = map[string]string{
	fleet.MigrationUnknown:   "claims get no GPU; the node's Event FenceUnknown says what the plugin cannot read",
	fleet.MigrationFenced:    "claims get no GPU; take the device plugin off the node, or set the GPUFleet's migration.mode to Replace",
	fleet.MigrationSwitching: "claims get the free GPUs 30 seconds after the device plugin has left",
	fleet.MigrationDraining:  "claims get the free GPUs, and the others when their pods have ended",
	fleet.MigrationReturning: "claims get no GPU; the device plugin may come back when nothing blocks the node",
}

// Report is a table of nodes, followed by all that is wrong with each. ready is false if a node
// that has GPUs, or may have, is not ready.
func Report(nodes []fleet.GPUNode) (text string, ready bool) {
	rows := [][]string{{"NAME", "GPUS", "PRODUCT", "DRIVER", "STAGE", "HEALTHY", "MIGRATION", "BLOCKED-BY", "DRIVER-ROOT"}}
	var advice strings.Builder
	ready = true
	for _, node := range nodes {
		s := node.Status
		row := []string{node.Name, fmt.Sprint(s.GPUs), s.Product, s.DriverVersion, s.Stage, fmt.Sprint(s.HealthyGPUs), s.Migration, s.BlockedBy, s.DriverRoot}
		for i := range row {
			row[i] = display.OrDash(display.Line(row[i]))
		}
		rows = append(rows, row)
		if s.BlockedBy == string(fleet.NoGPUs) {
			continue
		}
		ready = ready && s.Stage == fleet.StageReady
		for i, line := range findings(s) {
			if i == 0 {
				fmt.Fprintf(&advice, "\n%s\n", row[0])
			}
			fmt.Fprintf(&advice, "  %s\n", display.Line(line))
		}
	}
	return display.Table(rows) + advice.String(), ready
}

func findings(s fleet.GPUNodeStatus) []string {
	var lines []string
	for _, c := range s.Conditions {
		if c.Status == metav1.ConditionTrue {
			continue
		}
		since := ""
		if !c.LastTransitionTime.IsZero() {
			since = " since " + c.LastTransitionTime.UTC().Format(time.RFC3339)
		}
		lines = append(lines, fmt.Sprintf("%s: %s%s: %s", c.Type, c.Reason, since, c.Message))
	}
	if advice := migrationAdvice[s.Migration]; advice != "" {
		lines = append(lines, s.Migration+": "+advice)
	}
	if len(s.Blockers) > 0 {
		lines = append(lines, "Waits for: "+strings.Join(s.Blockers, ", "))
	}
	return lines
}
