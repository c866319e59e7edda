package main

import (
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"apportion.dev/apportion/cmd/internal/sharing"
	"apportion.dev/apportion/internal/testing/manual"
)

// deviceFlags are many, and alike in five commands, so they have a section of their own.
func deviceFlags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(sharing.Flags).Add(flags)
	return flags
}

func describeFlag(f *pflag.Flag) string {
	kind, usage := pflag.UnquoteUsage(f)
	name := strings.TrimPrefix("-"+f.Shorthand+", --"+f.Name, "-, ")
	if f.NoOptDefVal == "" {
		name += " " + kind
	}
	if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
		usage += " Default: `" + f.DefValue + "`."
	}
	return "- `" + name + "`: " + strings.NewReplacer("*", `\*`, "<", `\<`).Replace(usage) + "\n"
}

func flagList(flags *pflag.FlagSet, devices bool) (list string) {
	more := ""
	flags.VisitAll(func(f *pflag.Flag) {
		switch {
		case f.Hidden:
		case !devices && deviceFlags().Lookup(f.Name) != nil:
			more = "- The [flags for partitions and shares](#partitions-and-shares).\n"
		default:
			list += describeFlag(f)
		}
	})
	return list + more
}

func subcommands(cmd *cobra.Command) (all []*cobra.Command) {
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			all = append(append(all, c), subcommands(c)...)
		}
	}
	return all
}

func TestTheReferenceHasEveryCommand(t *testing.T) {
	manual.Check(t, "../../docs/reference/cli.md", template.FuncMap{
		"commands":    newRootCommand("apportion", surroundings{}).Commands,
		"subcommands": subcommands,
		"deviceFlags": deviceFlags,
		"flags":       flagList,
		"unindent":    func(text string) string { return strings.TrimSpace(strings.ReplaceAll(text, "\n  ", "\n")) },
	})
}
