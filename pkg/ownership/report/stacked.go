package report

import (
	"strings"

	"apportion.dev/apportion/internal/util/display"
	"apportion.dev/apportion/pkg/ownership"
)

// stackedLine is a line for narrow terminals, in columns if it has several cells.
type stackedLine struct {
	indent int
	cells  []string
}

// stacked spreads a table row over several lines, for narrow terminals: GPU, part, claim, pod
// and containers. The claim goes next to the part if all fit.
func stacked(holds []hold, width int) string {
	if text := inColumns(stackedLines(holds, true)); widest(text) <= width {
		return text
	}
	return inColumns(stackedLines(holds, false))
}

func stackedLines(holds []hold, beside bool) []stackedLine {
	lines := []stackedLine{{0, []string{"NODE  GPU"}}}
	podIndent := 6
	if beside {
		podIndent = 4
	}
	addPart := func(claim string, cells ...string) {
		if beside {
			lines = append(lines, stackedLine{2, append(cells, claim)})
			return
		}
		lines = append(lines, stackedLine{2, cells}, stackedLine{4, []string{claim}})
	}
	addPart("CLAIM", "PART", "MEMORY", "GPUS", "AGE")
	lines = append(lines, stackedLine{podIndent, []string{"POD  CONTAINERS"}})
	gpu := ""
	for _, h := range holds {
		if next := h.node + "  " + h.gpu; next != gpu {
			gpu = next
			lines = append(lines, stackedLine{0, []string{gpu}})
		}
		addPart(h.owner.Claim.Namespace+"/"+h.owner.Claim.Name, h.part, h.memory, h.gpus, h.age)
		for _, u := range h.uses() {
			lines = append(lines, stackedLine{podIndent, []string{u.text(len(h.owner.Consumers) > 0)}})
		}
	}
	return lines
}

// text is a use on one line. Running is left out.
func (u use) text(isPod bool) string {
	if !isPod {
		return "no pod"
	}
	words := []string{u.pod}
	if u.state != string(ownership.Running) {
		words = append(words, u.state)
	}
	if u.containers != "-" {
		words = append(words, u.containers)
	}
	return strings.Join(words, "  ")
}

// inColumns aligns the cells of the lines that have several.
func inColumns(lines []stackedLine) string {
	var table [][]string
	for _, line := range lines {
		if len(line.cells) > 1 {
			table = append(table, line.cells)
		}
	}
	rows := strings.Split(display.Columns(table, 2), "\n")
	var text strings.Builder
	for _, line := range lines {
		row := display.Visible(line.cells[0])
		if len(line.cells) > 1 {
			row, rows = rows[0], rows[1:]
		}
		text.WriteString(strings.Repeat(" ", line.indent) + row + "\n")
	}
	return text.String()
}
