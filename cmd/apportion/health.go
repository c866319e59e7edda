package main

import (
	"io"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/cmd/internal/service"
	"apportion.dev/apportion/pkg/gpu/report"
	"apportion.dev/apportion/pkg/node/control"
)

// nodeDriver is the driver of the node on which the program runs.
type nodeDriver struct{ service.Driver }

func (d *nodeDriver) addFlags(flags *pflag.FlagSet) {
	d.Driver = service.DefaultDriver()
	flags.StringVar(&d.Name, "driver-name", d.Name, "Name of the DRA driver, if not the installed one.")
	flags.StringVar(&d.PluginsDir, "kubelet-plugins-directory-path", d.PluginsDir, "The kubelet's directory for plugins' data.")
}

func (d *nodeDriver) client() (control.Client, error) {
	return control.Client{Socket: filepath.Join(d.Folder(), control.SocketName)}, command.Usage(d.Check())
}

func newHealthCommand() *cobra.Command {
	driver, output := &nodeDriver{}, newOutputFlag("table", "json", "yaml")
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Show the health of this node's GPUs, and what to do",
		Long: `Asks the kubelet plugin on this node for each GPU's health, its cause, since when, and what to do
about it. ACTION is the value of the GPU's health taint.`,
		Example: `# On a node, as root
apportion health
# All details, including resolved faults
apportion health -o yaml`,
		PreRunE: onNodeOnly,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := driver.client()
			if err != nil {
				return err
			}
			records, err := client.Health(cmd.Context())
			if err != nil {
				return err
			}
			text, err := output.text(records, report.Health(records))
			if err == nil {
				_, err = io.WriteString(cmd.OutOrStdout(), text)
			}
			return err
		},
	}
	driver.addFlags(cmd.Flags())
	cmd.Flags().VarP(output, "output", "o", "Output format.")
	return cmd
}

func newClearCommand() *cobra.Command {
	driver := &nodeDriver{}
	cmd := &cobra.Command{
		Use:   "clear GPU",
		Short: "Put an unhealthy GPU back into use",
		Long: `Marks a GPU of this node as healthy after you have examined it. Past faults are ignored
unless they happen again. Name the GPU by its UUID, its PCI address or its device name. A
GPU that has been removed for good is forgotten.`,
		Example: `# On a node, as root
apportion device clear GPU-4f3a1b2c-8d0e-4c55-9d3b-0f6a7c1e2d34`,
		PreRunE: onNodeOnly,
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := driver.client()
			if err != nil {
				return err
			}
			return client.Clear(cmd.Context(), args[0])
		},
	}
	driver.addFlags(cmd.Flags())
	return cmd
}
