// Package command is how the programs of this repository are called: flags, each
// also an environment variable, one line on stderr for an error, and an exit status that
// tells a wrong call from other errors. It knows nothing of what the programs do.
package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"apportion.dev/apportion/pkg/util/display"
)

// UsageError is a mistake in how the program was called.
type UsageError struct{ error }

// Usage makes err a [UsageError]; nil stays nil.
func Usage(err error) error {
	if err == nil {
		return nil
	}
	return UsageError{err}
}

// Usagef is Usage of [fmt.Errorf].
func Usagef(format string, args ...any) error { return Usage(fmt.Errorf(format, args...)) }

// Status is the exit status of a program that has already printed why it fails.
type Status int

func (s Status) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// Execute runs the command with the arguments and returns the exit status: 0 for success,
// 2 for a mistake in how the program was called, a [Status], or 1 for any other error.
// Errors are written to stderr as one line after the program's name.
func Execute(ctx context.Context, cmd *cobra.Command, args []string, stderr io.Writer) int {
	cmd.SetArgs(args)
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.Version = Build()
	cmd.SetFlagErrorFunc(flagError)
	err := cmd.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	if status, ok := errors.AsType[Status](err); ok {
		return int(status)
	}
	fmt.Fprintf(stderr, "%s: %s\n", cmd.DisplayName(), display.Line(err.Error()))
	if _, ok := errors.AsType[UsageError](err); ok {
		return 2
	}
	return 1
}

// NoArguments is a [cobra.PositionalArgs] for programs that take flags alone.
func NoArguments(_ *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Usagef("unexpected argument %q: this command takes only flags, see --help", args[0])
	}
	return nil
}

// FromEnvironment sets flags that were not given from the environment. The same rule
// holds for all of them, so --kubeconfig is KUBECONFIG, which other programs read too.
func FromEnvironment(flags *pflag.FlagSet, lookup func(string) (string, bool)) error {
	var errs []error
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed || f.Name == "help" || f.Name == "version" {
			return
		}
		name := strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(f.Name))
		if value, ok := lookup(name); ok {
			if err := flags.Set(f.Name, value); err != nil {
				errs = append(errs, fmt.Errorf("environment variable %s: %w", name, err))
			}
		}
	})
	return errors.Join(errs...)
}
