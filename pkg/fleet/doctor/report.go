package doctor

import (
	"fmt"
	"slices"
	"strings"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/util/display"
)

// Report is the result for scripts.
type Report struct {
	// Ready is what the exit status says.
	Ready    bool         `json:"ready"`
	Nodes    []NodeReport `json:"nodes"`
	Problems []string     `json:"problems,omitempty"`
	// UnnamedStuckPods counts the pods that cannot start or end, and that no problem or warning names.
	UnnamedStuckPods int    `json:"unnamedStuckPods,omitempty"`
	SchedulerCost    string `json:"schedulerCost,omitempty"`
}

// NodeReport is ready also if the node has no GPUs. Its status is the GPUNode's, corrected for a dead plugin.
type NodeReport struct {
	Name     string              `json:"name"`
	Ready    bool                `json:"ready"`
	Status   fleet.GPUNodeStatus `json:"status"`
	Warnings []string            `json:"warnings,omitempty"`
	// PodsStuck counts the node's pods that cannot start or end.
	PodsStuck int `json:"podsStuck,omitempty"`
}

// Report returns all but the warnings that belong to no single node.
func (r *Result) Report() Report {
	report := Report{
		Ready: !r.Halted && len(r.Problems) == 0, Nodes: []NodeReport{},
		UnnamedStuckPods: r.UnnamedStuckPods, SchedulerCost: strings.TrimSpace(r.SchedulerCost),
	}
	for _, problem := range r.Problems {
		report.Problems = append(report.Problems, problem.String())
	}
	for _, node := range r.Nodes {
		ready := isReady(node.Status)
		report.Ready = report.Ready && ready
		report.Nodes = append(report.Nodes, NodeReport{Name: node.Name, Ready: ready, Status: node.Status, Warnings: r.NodeWarnings[node.Name], PodsStuck: r.StuckPods[node.Name]})
	}
	return report
}

// Text is the report for people, escaped for a terminal.
func (r *Result) Text() string {
	// Only the table gets this mark, in the form in which kubectl marks a cordoned node.
	nodes := slices.Clone(r.Nodes)
	for i, node := range nodes {
		if r.StuckPods[node.Name] > 0 {
			nodes[i].Status.Stage += ",PodsStuck"
		}
	}

	var others strings.Builder
	ofNodes := map[string][]string{}
	for _, problem := range r.Problems {
		if slices.ContainsFunc(nodes, func(node fleet.GPUNode) bool { return node.Name == problem.OfNode }) {
			ofNodes[problem.OfNode] = append(ofNodes[problem.OfNode], problem.Text)
		} else {
			others.WriteString("\n" + display.Line(problem.String()) + "\n")
		}
	}

	text := table(nodes, ofNodes, r.NodeWarnings) + others.String()
	if r.UnnamedStuckPods > 0 {
		text += fmt.Sprintf("\nPods that cannot start or end, and are not named above: %d. Each run of apportion doctor NODE%s names up to %d pods of that node.\n", r.UnnamedStuckPods, r.clusterFlags, mostStuckPods)
	}
	return text + r.SchedulerCost
}
