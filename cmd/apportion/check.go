package main

import (
	"io"
	"time"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/cmd/internal/command"
	gpucheck "apportion.dev/apportion/pkg/fleet/check"
)

// errCheckFailed is the exit status if a row failed, or none passed.
const errCheckFailed = command.Status(3)

func newCheckCommand(s surroundings) *cobra.Command {
	var cluster clusterFlags
	var timeout time.Duration
	output := newOutputFlag("table", "json", "yaml")
	cmd := &cobra.Command{
		Use:   "check [NODE]",
		Short: "Prove with real pods that GPUs, partitions, shares, MPS and metrics work",
		Long: `Runs a short CUDA program in one pod after the other, on GPUs that nobody holds, and prints
for each feature whether it works, what was measured, and what to do. The pods use Apportion's own
image and namespace, and are removed afterwards, also after Ctrl-C. Without NODE, each feature is
checked on one node that offers it.

The exit status is 3 if a feature failed, or if none could be checked.`,
		Example: `# Does it work on this cluster?
apportion check
# On one node, for a script
apportion check gpu-node-7 -o json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if timeout <= 0 {
				return command.Usagef("--timeout must be positive, such as 2m")
			}
			c, err := s.connect(cluster.kubeconfig, cluster.context)
			if err != nil {
				return err
			}
			options := gpucheck.Options{Client: c.typed, GPUNodes: c.gpuNodes, Namespace: cluster.namespace, Timeout: timeout, Progress: cmd.ErrOrStderr()}
			if len(args) > 0 {
				options.Node = args[0]
			}
			result, err := gpucheck.Run(cmd.Context(), options)
			if err != nil {
				return err
			}
			text, err := output.text(result, "\n"+result.Text())
			if err != nil {
				return err
			}
			if _, err := io.WriteString(cmd.OutOrStdout(), text); err != nil || result.Passed {
				return err
			}
			return errCheckFailed
		},
	}
	flags := cmd.Flags()
	cluster.addClusterFlags(flags, "Namespace in which Apportion is installed; all namespaces are searched by default.")
	flags.VarP(output, "output", "o", "Output format.")
	flags.DurationVar(&timeout, "timeout", gpucheck.DefaultTimeout, "How long to wait for each pod to report, to appear in the exporter's metrics, and to terminate.")
	return cmd
}
