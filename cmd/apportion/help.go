package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/cmd/internal/nodeflags"
	"apportion.dev/apportion/cmd/internal/sharing"
	"apportion.dev/apportion/pkg/util/display"
)

// helpWidth is that of help without a terminal.
const helpWidth = 80

// flagGroups are the headings under which a long help lists flags. A flag means the same in every
// command, so its name decides, unless it belongs to a set that carries its heading.
var flagGroups = []struct {
	heading string
	names   []string
}{
	{"Input flags", []string{"filename", "kustomize", "recursive", "kubernetes-version"}},
	{"Cluster flags", []string{"kubeconfig", "context", "namespace", "all-namespaces", "driver-name"}},
	{nodeflags.Heading, []string{"instance-types", "zones", "no-memory-enforcement"}},
	{sharing.Heading, nil},
}

// ungrouped is how many flags are still read best as one list.
const ungrouped = 10

// helpText is the help of a command in lines of at most width characters.
func helpText(cmd *cobra.Command, width int) string {
	var text strings.Builder
	text.WriteString(paragraphs(cmp.Or(cmd.Long, cmd.Short), width) + "\nUsage:\n  " + cmd.UseLine() + "\n")
	if cmd.HasAvailableSubCommands() {
		text.WriteString("  " + cmd.CommandPath() + " COMMAND\n")
	}
	if strings.TrimSpace(cmd.Example) != "" {
		text.WriteString("\nExamples:\n" + examples(cmd.Example, width))
	}
	for _, group := range append(slices.Clone(cmd.Groups()), &cobra.Group{Title: "Commands"}) {
		var rows [][2]string
		for _, c := range cmd.Commands() {
			if c.GroupID == group.ID && c.IsAvailableCommand() {
				rows = append(rows, [2]string{c.Name(), c.Short})
			}
		}
		text.WriteString(section(group.Title, rows, width))
	}
	return text.String() + flagSections(cmd, width)
}

// paragraphs fills the lines anew, but for those that are indented.
func paragraphs(text string, width int) (filled string) {
	open := ""
	for line := range strings.SplitSeq(text, "\n") {
		content := strings.TrimLeft(line, " ")
		if content == line && line != "" {
			open += " " + line
			continue
		}
		filled, open = filled+display.Wrap(open, "", "", width), ""
		if indent := line[:len(line)-len(content)]; len(line) > width {
			filled += display.Wrap(content, indent, indent+"  ", width)
		} else {
			filled += line + "\n"
		}
	}
	return filled + display.Wrap(open, "", "", width)
}

// examples breaks a command only before a flag, and so that a shell still reads it.
func examples(text string, width int) (wrapped string) {
	for line := range strings.SplitSeq(text, "\n") {
		if comment, ok := strings.CutPrefix(line, "  # "); ok {
			wrapped += display.Wrap(comment, "  # ", "  # ", width)
			continue
		}
		for len(line) > width {
			at := strings.LastIndex(line[:width-1], " -")
			if at < len("    -") {
				break
			}
			wrapped, line = wrapped+line[:at]+" \\\n", "   "+line[at:]
		}
		wrapped += line + "\n"
	}
	return wrapped
}

func flagSections(cmd *cobra.Command, width int) string {
	var flags []*pflag.Flag
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags = append(flags, f)
		}
	})
	var grouped strings.Builder
	if len(flags) > ungrouped {
		for _, group := range flagGroups {
			others := func(f *pflag.Flag) bool {
				return !command.IsUnder(f, group.heading) && !slices.Contains(group.names, f.Name)
			}
			grouped.WriteString(section(group.heading, flagRows(slices.DeleteFunc(slices.Clone(flags), others)), width))
			flags = slices.DeleteFunc(flags, func(f *pflag.Flag) bool { return !others(f) })
		}
	}
	return section("Flags", flagRows(flags), width) + grouped.String()
}

func flagRows(flags []*pflag.Flag) (rows [][2]string) {
	for _, f := range flags {
		name := "    --" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", --" + f.Name
		}
		kind, usage := pflag.UnquoteUsage(f)
		if f.Value.Type() != "bool" {
			name += " " + kind
		}
		if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
			usage += " (default " + f.DefValue + ")"
		}
		rows = append(rows, [2]string{name, usage})
	}
	return rows
}

// section lists names with their descriptions. A long name has a line to itself.
func section(heading string, rows [][2]string, width int) string {
	if len(rows) == 0 {
		return ""
	}
	const longest = 28
	column := 0
	for _, row := range rows {
		column = max(column, min(len(row[0]), longest))
	}
	text, indent := "\n"+heading+":\n", strings.Repeat(" ", column+4)
	for _, row := range rows {
		first := fmt.Sprintf("  %-*s  ", column, row[0])
		if len(row[0]) > column {
			text, first = text+"  "+row[0]+"\n", indent
		}
		text += display.Wrap(row[1], first, indent, width)
	}
	return text
}

func printHelp(cmd *cobra.Command, _ []string) {
	width := helpWidth
	if _, _, ok := terminalSize(cmd.OutOrStdout()); ok {
		width = max(textWidth(cmd.OutOrStdout()), 50)
	}
	fmt.Fprint(cmd.OutOrStdout(), helpText(cmd, width))
}
