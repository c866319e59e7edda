// Package service has what all long-running programs need: flags, signals, logging, and the
// driver's location.
package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/component-base/logs"
	logsapi "k8s.io/component-base/logs/api/v1"
	_ "k8s.io/component-base/logs/json/register"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/cmd/internal/command"
)

// Options are a program's flags and what it does with them.
type Options interface {
	// AddFlags adds the program's own flags, whose defaults the options hold.
	AddFlags(*pflag.FlagSet)
	// Complete checks the flags and works out what depends on them. Its errors are
	// mistakes in how the program was called.
	Complete(context.Context) error
	// Run does the program's work until ctx ends.
	Run(context.Context) error
}

// Program describes a program for its help, and has its options.
type Program struct {
	Name, Short, Long, Example string
	Options                    Options
	// Commands are hidden commands with which the program calls itself.
	Commands []*cobra.Command
}

// Main runs the program until it ends or is told to by SIGINT or SIGTERM, and exits
// with its status.
func (p Program) Main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := p.Execute(ctx, os.Args[1:], os.LookupEnv, os.Stderr)
	stop()
	logs.FlushLogs()
	os.Exit(code)
}

// Execute is Main without the process: it returns the exit status.
func (p Program) Execute(ctx context.Context, args []string, environment func(string) (string, bool), stderr io.Writer) int {
	logging := logsapi.NewLoggingConfiguration()
	cmd := &cobra.Command{
		Use: p.Name, Short: p.Short, Example: p.Example, Args: command.NoArguments,
		Long: p.Long + `

Every flag can also be set as an environment variable: upper case, with "_" for "-"
and for ".", such as DRIVER_NAME for --driver-name.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := command.FromEnvironment(cmd.Flags(), environment); err != nil {
				return command.Usage(err)
			}
			ctx := klog.NewContext(cmd.Context(), klog.Background())
			if err := errors.Join(checkLogging(logging), p.Options.Complete(ctx)); err != nil {
				return command.Usage(err)
			}
			if err := logsapi.ValidateAndApply(logging, nil); err != nil {
				return command.Usage(fmt.Errorf("logging: %w", err))
			}
			return p.Options.Run(klog.NewContext(cmd.Context(), klog.Background()))
		},
	}
	p.Options.AddFlags(cmd.Flags())
	logsapi.AddFlags(logging, cmd.Flags())
	cmd.CompletionOptions.DisableDefaultCmd = true
	cmd.AddCommand(p.Commands...)
	return command.Execute(ctx, cmd, args, stderr)
}

// checkLogging checks the format, and names the flag in its error.
func checkLogging(c *logsapi.LoggingConfiguration) error {
	if c.Format != logsapi.DefaultLogFormat && c.Format != logsapi.JSONLogFormat {
		return fmt.Errorf("--logging-format %q: valid values are %s and %s", c.Format, logsapi.DefaultLogFormat, logsapi.JSONLogFormat)
	}
	return nil
}
