// Package display writes what a terminal can show: text, tables, JSON and YAML.
package display

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode/utf16"

	"sigs.k8s.io/yaml"
)

var unquote = strings.NewReplacer(`\\`, `\`, `\"`, `"`)

// Visible escapes, as Go does, characters that a terminal does not show as themselves, such as
// control characters: text chosen by a namespace's users must not move the cursor or look like
// other text.
func Visible(text string) string {
	quoted := strconv.Quote(text)
	return unquote.Replace(quoted[1 : len(quoted)-1])
}

// Line is Visible for text that may have several lines, which it joins.
func Line(text string) string {
	return Visible(strings.ReplaceAll(strings.TrimSpace(text), "\n", "; "))
}

// visibleJSON does the same to JSON and keeps the meaning of its strings, the only places
// where it has characters other than ASCII. In the form yaml, characters beyond 16 bits are
// escaped for YAML.
func visibleJSON(text, form string) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case r == '\n' || strconv.IsPrint(r):
			b.WriteRune(r)
		case r > 0xffff && form == "yaml":
			fmt.Fprintf(&b, `\U%08x`, r)
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&b, `\u%04x`, unit)
			}
		}
	}
	return b.String()
}

// Object is a value as JSON or YAML that a terminal can show. YAML that it cannot show is
// written like JSON, which is YAML too.
func Object(form string, value any) (string, error) {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(value); err != nil {
		return "", fmt.Errorf("print as JSON: %w", err)
	}
	visible := visibleJSON(text.String(), form)
	if form != "yaml" || visible != text.String() {
		return visible, nil
	}
	data, err := yaml.JSONToYAML([]byte(visible))
	if err != nil {
		return "", fmt.Errorf("print as YAML: %w", err)
	}
	return string(data), nil
}

// PrintObject prints an [Object].
func PrintObject(out io.Writer, form string, value any) error {
	text, err := Object(form, value)
	if err == nil {
		_, err = io.WriteString(out, text)
	}
	return err
}

// Table is rows in columns, with their cells made visible; the first row is the heading.
func Table(rows [][]string) string { return Columns(rows, 3) }

// Columns is a [Table] with a number of spaces between columns.
func Columns(rows [][]string, spaces int) string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 8, spaces, ' ', 0)
	for _, row := range rows {
		for i, cell := range row {
			if i > 0 {
				fmt.Fprint(w, "\t")
			}
			fmt.Fprint(w, Visible(cell))
		}
		fmt.Fprintln(w)
	}
	_ = w.Flush() // Writes to a strings.Builder cannot fail.
	return text.String()
}

// PrintTable prints a [Table].
func PrintTable(out io.Writer, rows [][]string) error {
	_, err := io.WriteString(out, Table(rows))
	return err
}

// OrDash is text for a cell of a table: "-" if it is empty.
func OrDash(text string) string { return cmp.Or(text, "-") }

// MiB writes bytes as MiB, the unit in which the memory of GPUs is given.
func MiB(bytes uint64) string { return fmt.Sprintf("%d MiB", bytes>>20) }

// Some names the first few of many: "a, b and 3 more".
func Some(names []string, most int) string {
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
