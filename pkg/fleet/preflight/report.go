package preflight

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/natural"
)

// Severity is what a finding stands in the way of.
type Severity string

// Values of [Severity], the worst first.
const (
	// Blocker means that the installation would fail, or would itself break workloads.
	Blocker Severity = "Blocker"
	// MigrationBlocker means that the installation is safe, but moving a node from the device plugin
	// is not.
	MigrationBlocker Severity = "MigrationBlocker"
	// Warning is for behavior that changes, and for a risk that cannot be confirmed by reading.
	Warning Severity = "Warning"
	// Note needs no action.
	Note Severity = "Note"
)

func (s Severity) rank() int {
	return slices.Index([]Severity{Blocker, MigrationBlocker, Warning, Note}, s)
}

// mostObjects is how many objects a finding names.
const mostObjects = 10

// Finding is one result of a check.
type Finding struct {
	Check    Name     `json:"check"`
	Severity Severity `json:"severity"`
	// Ignored is true if the options ignore the check.
	Ignored bool `json:"ignored,omitempty"`
	// Message says what would happen.
	Message string `json:"message"`
	// Objects are at most ten of the objects concerned, such as "Pod team-a/train"; Count is the
	// number of all.
	Objects []string `json:"objects,omitempty"`
	Count   int      `json:"count,omitempty"`
	// Remedy is the way out.
	Remedy string `json:"remedy,omitempty"`
	// Command applies the remedy to all objects. It may be empty.
	Command string `json:"command,omitempty"`
}

// found is a finding about objects, or none if there are no objects.
func found(severity Severity, objects []string, message, remedy string) []Finding {
	if len(objects) == 0 {
		return nil
	}
	objects = slices.Compact(slices.SortedFunc(slices.Values(objects), natural.Compare))
	return []Finding{{Severity: severity, Message: message, Remedy: remedy, Count: len(objects), Objects: slices.Clone(objects[:min(len(objects), mostObjects)])}}
}

// String is the finding in one line, with at most three of its objects.
func (f Finding) String() string {
	text := fmt.Sprintf("%s: %s", f.Check, f.Message)
	if len(f.Objects) > 0 {
		named := f.Objects[:min(len(f.Objects), 3)]
		text += " (" + display.Some(named, len(named))
		if f.Count > len(named) {
			text += fmt.Sprintf(" and %d more", f.Count-len(named))
		}
		text += ")"
	}
	return display.Line(text + " " + f.Remedy)
}

// Unchecked names the checks that did not run because something could not be read.
type Unchecked struct {
	Source Source `json:"source"`
	Checks []Name `json:"checks"`
	Reason string `json:"reason"`
}

// Report is the result of [Check].
type Report struct {
	// Kubernetes is the API server's version.
	Kubernetes string `json:"kubernetes"`
	// Platform is empty if none was recognized.
	Platform string `json:"platform,omitempty"`
	Found    Found  `json:"found"`
	Gates    []Gate `json:"gates"`
	// Findings are ordered by severity, the worst first.
	Findings   []Finding   `json:"findings"`
	NotChecked []Unchecked `json:"notChecked,omitempty"`
	// Passed are the checks that ran and found nothing.
	Passed []Name `json:"passed"`
	// NotApplicable are those that had no GPU node, or none with a device plugin, to look at.
	NotApplicable []Name `json:"notApplicable,omitempty"`
	// Values is a values file for the chart.
	Values map[string]any `json:"values,omitempty"`
	// TurnedOff are the chart values that are false in Values because of [Options.TurnOffUnused].
	TurnedOff []string `json:"turnedOff,omitempty"`
	// DeviceClasses and Quotas are to be applied beside the chart.
	DeviceClasses []resourceapi.DeviceClass `json:"deviceClasses,omitempty"`
	Quotas        []corev1.ResourceQuota    `json:"quotas,omitempty"`
	// Notes are those of the conversion of the device plugin's settings.
	Notes []string `json:"notes,omitempty"`
}

// Blockers returns the findings that stop an installation or a migration, the worst first. Ignored
// ones are left out.
func (r Report) Blockers() []Finding {
	return slices.DeleteFunc(slices.Clone(r.Findings), func(f Finding) bool {
		return f.Ignored || f.Severity != Blocker && f.Severity != MigrationBlocker
	})
}

// Objects returns the DeviceClasses and the quotas.
func (r Report) Objects() []any {
	var objects []any
	for _, class := range r.DeviceClasses {
		objects = append(objects, class)
	}
	for _, quota := range r.Quotas {
		objects = append(objects, quota)
	}
	return objects
}
