package main

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/ownership/report"
	"apportion.dev/apportion/pkg/util/workload"
)

// surroundings are what commands need from outside the program.
type surroundings struct {
	// connect makes the clients of the cluster that the flags name.
	connect func(kubeconfig, context string) (*clients, error)
	// dial makes a client of the ownership service behind a socket.
	dial func(socket string) (report.NodeClient, error)
	now  func() time.Time
	// terminal gives the size in characters of the terminal that is written to; ok is
	// false if there is none.
	terminal func(io.Writer) (width, height int, ok bool)
}

// run runs the program with its arguments, the first of which is its own name, and
// returns the exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	cmd := newRootCommand(displayName(args[0]), surroundings{connect, report.DialNode, time.Now, terminalSize})
	refuseSecondValues(cmd)
	cmd.SetOut(stdout)
	cmd.SetErr(stderr)
	if strings.HasPrefix(programName(args[0]), kubectlCompleter) {
		return command.Execute(ctx, cmd, append([]string{cobra.ShellCompRequestCmd}, args[1:]...), stderr)
	}
	return command.Execute(ctx, cmd, args[1:], stderr)
}

func terminalSize(out io.Writer) (width, height int, ok bool) {
	file, isFile := out.(interface{ Fd() uintptr })
	if !isFile {
		return 0, 0, false
	}
	width, height, err := term.GetSize(int(file.Fd()))
	return width, height, err == nil
}

func programName(path string) string {
	return strings.TrimSuffix(strings.ToLower(filepath.Base(path)), ".exe")
}

// displayName is how the program is called: "kubectl apportion" for a plugin.
func displayName(program string) string {
	if plugin, ok := strings.CutPrefix(programName(program), "kubectl-"); ok {
		return "kubectl " + plugin
	}
	return "apportion"
}

func newRootCommand(name string, s surroundings) *cobra.Command {
	finder := &nameFinder{}
	s.connect = finder.connecting(s.connect)
	readOnly := s
	readOnly.connect = finder.reading(s.connect)
	cmd := &cobra.Command{
		Use:   "apportion",
		Short: "Inspect, plan and simulate GPU allocation",
		Long: `Checks a cluster's GPUs, shows who holds them, explains why a pod waits, and plans the nodes
that pods need. This is the CLI of Apportion, a Dynamic Resource Allocation driver for NVIDIA
GPUs. It also helps you migrate from NVIDIA's device plugin, and creates fake GPUs for tests.`,
		Example: `# What would break if Apportion were installed in this cluster?
apportion preflight
# Who holds the cluster's GPUs?
apportion owners
# Why is this pod pending?
apportion explain train-0
# Which nodes would these pods need?
apportion simulate -f manifests/
# What would a node with eight H100 publish?
apportion inventory --fake h100-sxm5-80gb:8`,
		Annotations:        map[string]string{cobra.CommandDisplayNameAnnotation: name},
		PersistentPreRunE:  finder.begin,
		PersistentPostRunE: finder.end,
		DisableAutoGenTag:  true,
	}
	group := func(title string, commands ...*cobra.Command) {
		cmd.AddGroup(&cobra.Group{ID: title, Title: title})
		for _, c := range commands {
			c.GroupID = title
			cmd.AddCommand(c)
		}
	}
	group("Install Commands", showingProgress(newPreflightCommand(s)), newConvertCommand(), newCheckCommand(s), showingProgress(newDoctorCommand(s)), newSupportBundleCommand(s))
	group("Cluster Commands", showingProgress(newOwnersCommand(readOnly)), newMapCommand(readOnly), showingProgress(newTopCommand(readOnly)), newExplainCommand(readOnly.connect), newDefragCommand(s.connect))
	group("Planning Commands", newSimulateCommand(readOnly.connect), newTemplatesCommand(s.connect))
	group("Node Commands", newInventoryCommand(), newHealthCommand(), newDeviceCommand(), newFakeCommand())
	cmd.AddCommand(newVersionCommand(), newCheckPodCommand())
	complete(cmd, name)
	addCompletions(cmd, s)
	cmd.SetHelpFunc(printHelp)
	return cmd
}

// complete writes the program's name into the help of a command and those below it, and
// makes them reject arguments that their usage does not name. A command that only holds others
// shows its help.
func complete(cmd *cobra.Command, name string) {
	for _, c := range cmd.Commands() {
		complete(c, name)
	}
	cmd.Example = strings.NewReplacer("\napportion ", "\n  "+name+" ", "\n", "\n  ").Replace("\n" + cmd.Example)[1:]
	cmd.Long = strings.ReplaceAll(cmd.Long, `"apportion `, `"`+name+" ")
	cmd.Args = checkArguments
	if !cmd.Runnable() {
		cmd.Args = unknownCommand
		cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	}
}

func unknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	var known []string
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			known = append(known, c.Name())
		}
	}
	if suggestion := command.Suggest(args[0], known); suggestion != "" {
		return command.Usagef("unknown command %q; did you mean %s?", args[0], suggestion)
	}
	return command.Usagef("unknown command %q; valid values: %s", args[0], strings.Join(known, ", "))
}

// checkArguments is a [cobra.PositionalArgs] that follows the usage, such as "NAME",
// "[NAME]" or "NAME...".
func checkArguments(cmd *cobra.Command, args []string) error {
	names := strings.Fields(cmd.Use)[1:]
	for i, name := range names {
		if i >= len(args) && name[0] != '[' {
			return command.Usagef("%s is missing", strings.TrimSuffix(name, "..."))
		}
		if strings.Contains(name, "...") {
			return nil
		}
	}
	if joined := strings.Join(args, "/"); len(args) == 2 && cmd.Name() == "explain" && !strings.Contains(args[1], ".") && workload.Parse(joined).Kind != "" {
		return command.Usagef("unexpected argument %q: write the workload as %s", args[1], joined)
	}
	if files := cmd.Flags().ShorthandLookup("f"); len(args) > len(names) && files != nil {
		return command.Usagef("unexpected argument %q: to read a file, put -f before it", args[len(names)])
	}
	if len(args) > len(names) {
		return command.Usagef("unexpected argument %q", args[len(names)])
	}
	return nil
}
