package preflight

import (
	"fmt"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/util/display"
)

const (
	textWidth = 100
	// mostNotes is how many notes of the conversion the text has.
	mostNotes = 20
)

var headings = map[Severity]string{Blocker: "BLOCKER", MigrationBlocker: "BLOCKS MIGRATION", Warning: "WARNING", Note: "NOTE"}

// paragraph writes indented text in lines of at most textWidth, as far as its words allow.
func paragraph(out *strings.Builder, first, text string) {
	line, indent := first, strings.Repeat(" ", len(first))
	for i, word := range strings.Fields(display.Line(text)) {
		switch {
		case i == 0:
			line += word
		case len(line)+1+len(word) > textWidth:
			out.WriteString(line + "\n")
			line = indent + word
		default:
			line += " " + word
		}
	}
	out.WriteString(line + "\n")
}

func joinNames(names []Name) string {
	texts := make([]string, len(names))
	for i, name := range names {
		texts[i] = string(name)
	}
	return strings.Join(texts, ", ")
}

func (f Finding) write(out *strings.Builder) {
	fmt.Fprintf(out, "%s  %s", headings[f.Severity], f.Check)
	if f.Ignored {
		out.WriteString(" (ignored)")
	}
	out.WriteString("\n")
	paragraph(out, "  ", f.Message)
	for _, object := range f.Objects {
		paragraph(out, "  - ", object)
	}
	if f.Count > len(f.Objects) {
		fmt.Fprintf(out, "  - and %d more\n", f.Count-len(f.Objects))
	}
	if f.Remedy != "" {
		paragraph(out, "  Fix: ", f.Remedy)
	}
	if f.Command != "" {
		// It stays on one line, so that it can be pasted.
		out.WriteString("    " + f.Command + "\n")
	}
	out.WriteString("\n")
}

func (u Unchecked) write(out *strings.Builder) {
	paragraph(out, "NOT CHECKED  ", joinNames(u.Checks))
	paragraph(out, "  ", fmt.Sprintf("Could not read %s: %s", u.Source, u.Reason))
	out.WriteString("\n")
}

// Problems is the blockers, the warnings about what the values lack, the findings that concern the value
// claimNamespaces, and what was not checked, for a terminal; empty if there is none of these.
func (r Report) Problems() string {
	var out strings.Builder
	blockers := r.Blockers()
	for _, f := range blockers {
		f.write(&out)
	}
	for _, f := range r.Findings {
		lacking := f.Severity == Warning && slices.Contains([]Name{HAMi, UnrequestedGPUs, NVIDIADRADriver, NodeSelector}, f.Check)
		aboutClaims := slices.Contains([]Name{AdmissionPolicies, ClaimNamespaces}, f.Check)
		if !f.Ignored && (lacking || aboutClaims) {
			f.write(&out)
		}
	}
	for _, u := range r.NotChecked {
		u.write(&out)
	}
	if out.Len() > 0 {
		out.WriteString(r.verdict() + "\n")
	}
	return out.String()
}

// Text is the whole report, for a terminal.
func (r Report) Text() (string, error) {
	var out strings.Builder
	rows := append(r.foundRows(), []string{"Kubernetes", r.Kubernetes}, []string{"Platform", display.OrDash(r.Platform)})
	for _, gate := range r.Gates {
		state := "off"
		if gate.Enabled {
			state = "on"
		}
		if gate.Inferred {
			state += " (inferred from the version)"
		}
		rows = append(rows, []string{gate.Name, state})
	}
	out.WriteString(display.Table(rows) + "\n")
	for _, f := range r.Findings {
		f.write(&out)
	}
	for _, u := range r.NotChecked {
		u.write(&out)
	}
	if len(r.Passed) > 0 {
		paragraph(&out, "PASSED  ", joinNames(r.Passed))
		out.WriteString("\n")
	}
	if len(r.NotApplicable) > 0 {
		paragraph(&out, "NOTHING TO CHECK  ", joinNames(r.NotApplicable))
		out.WriteString("\n")
	}
	if err := r.writeValues(&out); err != nil {
		return "", err
	}
	return out.String() + r.verdict() + "\n", nil
}

// ValuesFile is the values as YAML, with a comment on what they turn off.
func (r Report) ValuesFile() (string, error) {
	values, err := display.Object("yaml", r.Values)
	if err != nil || len(r.TurnedOff) == 0 {
		return values, err
	}

	return "# Turned off by --turn-off-unused: " + strings.Join(r.TurnedOff, ", ") + ".\n" +
		"# No pod uses this now, and in a cluster of this size it multiplies kube-scheduler's CPU time.\n" +
		"# Pods that need it stay Pending. To turn it on, set the value to true and run helm upgrade;\n" +
		"# see docs/guides/large-clusters.md.\n" + values, nil
}

func (r Report) writeValues(out *strings.Builder) error {
	values, err := r.ValuesFile()
	if err != nil {
		return err
	}
	out.WriteString("VALUES to install with (as a file: -o values)\n")
	for line := range strings.Lines(values) {
		out.WriteString("  " + line)
	}
	out.WriteString("\n")
	var objects []string
	for i := range r.DeviceClasses {
		objects = append(objects, ref("DeviceClass", &r.DeviceClasses[i]))
	}
	for i := range r.Quotas {
		objects = append(objects, ref("ResourceQuota", &r.Quotas[i]))
	}
	writeList(out, "OBJECTS to apply (as a file: -o objects)", objects, mostObjects)
	writeList(out, "NOTES of the conversion", r.Notes, mostNotes)
	return nil
}

func writeList(out *strings.Builder, heading string, items []string, most int) {
	if len(items) == 0 {
		return
	}
	out.WriteString(heading + "\n")
	for _, item := range items[:min(len(items), most)] {
		paragraph(out, "  - ", item)
	}
	if len(items) > most {
		fmt.Fprintf(out, "  - and %d more (-o json has all)\n", len(items)-most)
	}
	out.WriteString("\n")
}

func (r Report) verdict() string {
	blockers, unchecked := r.Blockers(), ""
	if len(r.NotChecked) > 0 {
		unchecked = " Some checks did not run, so there may be more blockers, and the values may be incomplete."
	}
	switch {
	case len(blockers) > 0 && blockers[0].Severity == Blocker:
		return "Fix the blockers before you install Apportion or migrate a node." + unchecked
	case len(blockers) > 0:
		return "Nothing found blocks the installation. Fix the blockers before you migrate a node." + unchecked
	case unchecked != "":
		return "No blocker was found, but some checks did not run, and the values may be incomplete."
	case r.Found.GPUNodes == 0:
		return "No blocker was found. No node shows a GPU yet, which is normal on a new machine."
	}
	return "No blocker was found."
}
