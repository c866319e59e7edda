package main

import (
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Summaries of the commands that link NVML. Builds without it have placeholders for them.
const (
	inventoryShort = "Show what this node would publish, without a cluster"
	fakeShort      = "Create and change a machine with fake GPUs"
)

// inPluginPod is how to run a command on a node from any machine.
func inPluginPod(command string) string {
	if command == "inventory" {
		command += " --driver-root=/driver-root" // where the chart mounts it
	}
	return "run it in the plugin's pod on the node: kubectl exec -n NAMESPACE POD -c plugin -- apportion " + command
}

// needNode returns an error on a system that cannot be a GPU node.
func needNode(goos, command string) error {
	if goos == "linux" {
		return nil
	}
	return fmt.Errorf("%q works only on a Linux GPU node, and this is %s; %s", command, goos, inPluginPod(command))
}

// onNodeOnly is the PreRunE of commands that talk to the driver on the same machine.
func onNodeOnly(cmd *cobra.Command, _ []string) error {
	return needNode(runtime.GOOS, strings.TrimPrefix(cmd.CommandPath(), cmd.Root().DisplayName()+" "))
}

// withoutNVML stands in for a command that this build lacks. It accepts any arguments, so that
// the user learns the real obstacle and not that a flag is unknown.
func withoutNVML(name, short string) *cobra.Command {
	err := errNoNVML(name)
	return &cobra.Command{
		Use: name + " [ARGUMENT...]", Short: short + " (not in this build)", Long: err.Error(),
		Example: "apportion " + name, DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if slices.Contains(args, "--help") || slices.Contains(args, "-h") {
				return cmd.Help()
			}
			return err
		},
	}
}

func errNoNVML(command string) error {
	return fmt.Errorf("%q needs a Linux node and a build with cgo, which can load NVIDIA's library; %s", command, inPluginPod(command))
}
