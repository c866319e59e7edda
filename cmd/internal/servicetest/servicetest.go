// Package servicetest has helpers for testing the programs that package service runs.
package servicetest

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/cmd/internal/service"
)

// Environment is the variables of a test, and no others.
type Environment map[string]string

// Lookup is os.LookupEnv of the environment.
func (e Environment) Lookup(name string) (string, bool) {
	value, ok := e[name]
	return value, ok
}

// BadCall checks that programs refuse a call.
type BadCall func(t *testing.T, program service.Program)

// Bad is a call that must end with status 2 and one line that has all parts in it.
func Bad(name string, args []string, env Environment, parts ...string) BadCall {
	return func(t *testing.T, p service.Program) {
		t.Run(name, func(t *testing.T) {
			var stderr bytes.Buffer
			code := p.Execute(t.Context(), args, env.Lookup, &stderr)
			got := stderr.String()
			if code != 2 || strings.Count(got, "\n") != 1 || !strings.HasPrefix(got, p.Name+": ") {
				t.Errorf("exit status %d, output %q; want 2 and one line", code, got)
			}
			for _, want := range parts {
				if !strings.Contains(got, want) {
					t.Errorf("output is %q, want one with %q", got, want)
				}
			}
		})
	}
}

// RefusesBadCalls makes a program for each call, which must refuse it.
func RefusesBadCalls(t *testing.T, program func() service.Program, calls ...BadCall) {
	t.Helper()
	for _, call := range calls {
		call(t, program())
	}
}

// Parse sets options from arguments and variables, as a program does before it checks them.
func Parse(t *testing.T, o service.Options, args []string, env Environment) {
	t.Helper()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	o.AddFlags(flags)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	if err := command.FromEnvironment(flags, env.Lookup); err != nil {
		t.Fatal(err)
	}
}

// FileHasFlags checks that a file has the table of the options' flags between its marks.
func FileHasFlags(t *testing.T, file string, o service.Options) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, ok := strings.Cut(string(text), "<!-- flags -->\n")
	got, _, ended := strings.Cut(rest, "<!-- end of flags -->")
	if !ok || !ended {
		t.Fatalf("%s has no table between the marks of flags", file)
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	o.AddFlags(flags)
	var want strings.Builder
	want.WriteString("| Flag | Default | Meaning |\n|---|---|---|\n")
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		name, value := "`--"+f.Name+"`", strings.TrimPrefix(f.DefValue, "[]")
		if f.Shorthand != "" {
			name += ", `-" + f.Shorthand + "`"
		}
		if value != "" {
			value = "`" + value + "`"
		}
		want.WriteString("| " + name + " | " + value + " | " + f.Usage + " |\n")
	})
	if got != want.String() {
		t.Errorf("the table in %s is\n%s\nwant\n%s", file, got, want.String())
	}
}
