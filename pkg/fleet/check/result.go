// Package check proves on a cluster that the driver's features work: it runs pods of the driver's
// own image on free GPUs, and compares what CUDA shows them with what was published.
//
// Which devices a row uses (node.go, choose.go), what its pod looks like (pod.go) and what a
// measurement means (judge.go) are pure. The other files talk to the API server.
package check

import (
	"fmt"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/gpu/measure"
	"apportion.dev/apportion/pkg/util/display"
)

// Feature is what a row is about.
type Feature string

// The features, in the order of the rows.
const (
	WholeGPU  Feature = "gpu"
	Partition Feature = "partition"
	Share     Feature = "share"
	Overrun   Feature = "overrun"
	MPS       Feature = "mps"
	Metrics   Feature = "metrics"
	Channel   Feature = "channel"
	VFIO      Feature = "vfio"
	Limits    Feature = "limits"
)

// Status is the outcome of a row.
type Status string

// The outcomes.
const (
	Pass    Status = "pass"
	Fail    Status = "fail"
	Skipped Status = "skipped"
)

// Row is the outcome for one feature. Its texts may quote pods and Events, and are not escaped.
type Row struct {
	Feature Feature `json:"feature"`
	Status  Status  `json:"status"`
	// Node and Device are where the row ran, the device by its name in the ResourceSlices.
	Node   string `json:"node,omitempty"`
	Device string `json:"device,omitempty"`
	// Measured is what was seen, or why the row was skipped.
	Measured string `json:"measured"`
	// Advice is what to do about a row that did not pass.
	Advice string `json:"advice,omitempty"`
	// Report is all that the row's pod measured.
	Report *measure.Report `json:"report,omitempty"`
}

// Result is what "apportion check -o json" prints.
type Result struct {
	// Passed is true if no row failed and at least one passed on a GPU.
	Passed bool  `json:"passed"`
	Rows   []Row `json:"rows"`
	// Notes say which nodes the rows leave out.
	Notes []string `json:"notes,omitempty"`
}

func newResult(rows []Row, notes []string) Result {
	r := Result{Rows: rows, Notes: notes}
	r.Passed = r.count(Fail) == 0 && slices.ContainsFunc(rows, func(row Row) bool { return row.Status == Pass && row.Feature != Limits })
	return r
}

func (r Result) count(status Status) (n int) {
	for _, row := range r.Rows {
		if row.Status == status {
			n++
		}
	}
	return n
}

// Text is the result for a terminal: a table, what to do, and a summary.
func (r Result) Text() string {
	table := [][]string{{"FEATURE", "STATUS", "NODE", "MEASURED"}}
	var advice strings.Builder
	for _, row := range r.Rows {
		table = append(table, []string{string(row.Feature), string(row.Status), display.OrDash(row.Node), display.Line(row.Measured)})
		if row.Advice != "" {
			fmt.Fprintf(&advice, "  %s: %s\n", row.Feature, display.Line(row.Advice))
		}
	}
	var text strings.Builder
	text.WriteString(display.Table(table))
	if advice.Len() > 0 {
		text.WriteString("\nWhat to do\n" + advice.String())
	}
	text.WriteString("\n")
	for _, note := range r.Notes {
		text.WriteString(display.Line(note) + "\n")
	}
	fmt.Fprintf(&text, "%d passed, %d failed, %d skipped.", r.count(Pass), r.count(Fail), r.count(Skipped))
	switch {
	case r.count(Fail) > 0:
		text.WriteString(` For a bug report, run "apportion support-bundle".`)
	case !r.Passed:
		text.WriteString(" Nothing could be checked.")
	}
	return text.String() + "\n"
}

func passed(format string, args ...any) Row {
	return Row{Status: Pass, Measured: fmt.Sprintf(format, args...)}
}

func failed(advice, format string, args ...any) Row {
	// A pod's log has no limit of its own.
	return Row{Status: Fail, Measured: fmt.Sprintf("%.2000s", fmt.Sprintf(format, args...)), Advice: advice}
}

func skipped(advice, reason string) Row {
	return Row{Status: Skipped, Measured: reason, Advice: advice}
}
