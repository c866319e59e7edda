// Package top shows the map in a terminal, a line for each GPU.
package top

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/util/display"
)

// Orders are the sort orders for lines: by node, or with the most of something first.
var Orders = []string{"node", "held", "util", "memory"}

// View selects and sorts lines.
type View struct {
	// Order is one of [Orders].
	Order string
	// Filter has words that must all appear in a line, ignoring case.
	Filter string
	// Namespace, if set, selects the GPUs on which it has a claim.
	Namespace string
}

var header = []string{"NODE", "GPU", "PRODUCT", "STATE", "LAYOUT", "HELD", "UTIL", "MEMORY", "HOLDERS"}

type row struct {
	cells []string
	state gpumap.State
	rank  float64
}

func (v View) rows(m *gpumap.Map) []row {
	var rows []row
	for _, n := range m.Nodes {
		for _, g := range n.GPUs {
			if v.Namespace != "" && !slices.ContainsFunc(g.Holds, func(h gpumap.Hold) bool { return h.Namespace == v.Namespace }) {
				continue
			}
			usage, util, memory := m.Usage[g.UUID], "-", "-"
			if usage.Utilization != nil {
				util = percent(*usage.Utilization)
			}
			switch {
			case usage.MemoryBytes == nil:
			case g.MemoryBytes == 0:
				memory = fmt.Sprintf("%.1fGi", *usage.MemoryBytes/(1<<30))
			default:
				memory = fmt.Sprintf("%.1f/%.0fGi", *usage.MemoryBytes/(1<<30), float64(g.MemoryBytes)/(1<<30))
			}
			cells := []string{n.Name, g.Name, strings.TrimPrefix(g.Product, "NVIDIA "), state(n, g), layout(g), percent(g.Used), util, memory, holders(g)}
			line := strings.ToLower(strings.Join(cells, " "))
			if slices.ContainsFunc(strings.Fields(strings.ToLower(v.Filter)), func(word string) bool { return !strings.Contains(line, word) }) {
				continue
			}
			for i := range cells {
				cells[i] = display.Visible(display.OrDash(cells[i]))
			}
			ranks := map[string]float64{"held": g.Used, "util": ptr.Deref(usage.Utilization, -1), "memory": ptr.Deref(usage.MemoryBytes, -1)}
			rows = append(rows, row{cells, g.State, ranks[v.Order]})
		}
	}
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(b.rank, a.rank) })
	return rows
}

func state(n *gpumap.Node, g gpumap.GPU) string {
	var notes []string
	if g.Health != nil && g.Health.Partitions != nil {
		notes = append(notes, "a partition is "+g.Health.State)
	} else if g.Health != nil {
		notes = append(notes, g.Health.State)
	}
	if g.Emptying {
		notes = append(notes, "being emptied")
	}
	if n.Reserved != nil {
		notes = append(notes, "reserved")
	}
	if len(notes) == 0 {
		return string(g.State)
	}
	return string(g.State) + " (" + strings.Join(notes, ", ") + ")"
}

func percent(part float64) string { return fmt.Sprintf("%.0f%%", 100*part) }

// layout draws a GPU's memory in eighths: holds alternately as # and =, fragments as x.
func layout(g gpumap.GPU) string {
	bar := []byte("........")
	draw := func(s gpumap.Span, with byte) {
		for i := range bar {
			if at := float64(i) / float64(len(bar)); s.Start <= at && at < s.Start+s.Size-0.01 {
				bar[i] = with
			}
		}
	}
	for i, h := range slices.DeleteFunc(slices.Clone(g.Holds), func(h gpumap.Hold) bool { return h.Size == 0 }) {
		draw(h.Span, "#="[i%2])
	}
	for _, s := range g.Fragments {
		draw(s, 'x')
	}
	return string(bar)
}

func holders(g gpumap.GPU) string {
	var all []string
	for _, h := range g.Holds {
		var pods []string
		for _, pod := range h.Pods {
			pods = append(pods, pod.Name)
		}
		text := h.Namespace + "/" + cmp.Or(strings.Join(pods, "+"), "claim "+h.Claim)
		if h.Kind != "gpu" {
			part := cmp.Or(h.Replicas, h.Memory, h.Profile, h.Kind)
			if h.Compute != "" {
				part += ", " + h.Compute + " compute"
			}
			text += " (" + part + ")"
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

// summary has the totals in its first line, and then reservations and what is wrong with the data.
func summary(m *gpumap.Map) []string {
	t := m.Totals
	lines := []string{fmt.Sprintf("GPUs %d: used %.1f, free %.1f, in gaps %.1f, blocked %.1f, broken %.0f; pending pods %d",
		t.GPUs, t.Used, t.Free, t.Fragmented, t.Blocked, t.Broken, t.Pending)}
	if !m.StaleSince.IsZero() {
		lines = append(lines, "STALE: the cluster has not answered since "+m.StaleSince.Format("15:04:05"))
	}
	var reserved []string
	for _, n := range m.Nodes {
		if r := n.Reserved; r != nil && len(r.Pods) > 0 {
			reserved = append(reserved, n.Name+" for "+r.Pods[0].Namespace+"/"+r.Pods[0].Name)
		}
	}
	if len(reserved) > 0 {
		lines = append(lines, display.Line("Reserved by preemption: "+display.Some(reserved, 3)))
	}
	for _, warning := range m.Warnings {
		lines = append(lines, display.Line(warning))
	}
	return lines
}

// Print writes a map once, as plain text.
func Print(out io.Writer, m *gpumap.Map, v View) error {
	table := [][]string{header}
	for _, r := range v.rows(m) {
		table = append(table, r.cells)
	}
	_, err := fmt.Fprintf(out, "%s\n\n%s", strings.Join(summary(m), "\n"), display.Columns(table, 2))
	return err
}
