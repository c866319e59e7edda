package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"apportion.dev/apportion/internal/testing/manual"
)

// flagList describes a command's flags. One that an earlier command has with the same words and
// default is only named.
func flagList(cmd *cobra.Command, firstIn map[string]string) (list string) {
	same := map[string][]string{}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		kind, usage := pflag.UnquoteUsage(f)
		name := strings.TrimPrefix("-"+f.Shorthand+", --"+f.Name, "-, ")
		if f.NoOptDefVal == "" {
			name += " " + kind
		}
		if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
			usage += " Default: `" + f.DefValue + "`."
		}
		item := "- `" + name + "`: " + strings.NewReplacer("*", `\*`, "<", `\<`).Replace(usage) + "\n"
		if first, found := firstIn[item]; found {
			same[first] = append(same[first], "`--"+f.Name+"`")
			return
		}
		firstIn[item], list = cmd.Name(), list+item
	})
	for _, first := range slices.Sorted(maps.Keys(same)) {
		list += fmt.Sprintf("- As for [%[1]s](#apportion-%[1]s): %s.\n", first, strings.Join(same[first], ", "))
	}
	return list
}

func TestTheReferenceHasEveryCommand(t *testing.T) {
	firstIn := map[string]string{}
	manual.Check(t, "../../docs/reference/cli.md", template.FuncMap{
		"commands": newRootCommand("apportion", surroundings{}).Commands,
		"flags":    func(cmd *cobra.Command) string { return flagList(cmd, firstIn) },
		"unindent": func(text string) string { return strings.TrimSpace(strings.ReplaceAll(text, "\n  ", "\n")) },
	})
}
