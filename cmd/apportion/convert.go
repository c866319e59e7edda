package main

import (
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/cmd/internal/service"
	"apportion.dev/apportion/internal/userfile"
	"apportion.dev/apportion/pkg/fleet/convert"
)

var convertOutputs = []string{"yaml", "values", "objects"}

func newConvertCommand() *cobra.Command {
	var files []string
	var output string
	var converter convert.Converter
	cmd := &cobra.Command{
		Use:   "convert",
		Short: "Turn settings of NVIDIA's device plugin and operator into a GPUFleet and DeviceClasses",
		Long: `Reads the device plugin's configs, ConfigMap, DaemonSet or Helm values, a ClusterPolicy or
the GPU Operator's Helm values, configs of mig-parted, Nodes, ResourceQuotas and Kueue's
ClusterQueues. It prints a GPUFleet, DeviceClasses and rewritten quotas, after a comment for
each setting that has no counterpart or that you have to change yourself. It changes nothing.

"apportion preflight" finds these objects in a cluster and converts them.`,
		Example: `# A ConfigMap with time-slicing
apportion convert -f time-slicing-config.yaml
# The same as values for the chart
apportion convert -f time-slicing-config.yaml -o values
# DeviceClasses for pods that ask for nvidia.com/mig-1g.10gb and nvidia.com/mig-3g.40gb
apportion convert -f cluster-policy.yaml --mig-profiles 1g.10gb,3g.40gb`,
		RunE: stoppable(func(cmd *cobra.Command, _ []string) error {
			if len(files) == 0 && len(converter.MIGProfiles) == 0 {
				return command.Usagef("nothing to convert: specify a file with -f, or --mig-profiles")
			}
			if !slices.Contains(convertOutputs, output) {
				return command.Usagef("--output %q is unknown; valid values: %s", output, strings.Join(convertOutputs, ", "))
			}
			for _, file := range files {
				read := userfile.ReadFile
				if file == "-" {
					read = func(string) ([]byte, error) { return userfile.Read(cmd.InOrStdin()) }
				}
				data, err := read(file)
				if err == nil {
					err = converter.Read(data)
				}
				if err != nil {
					return command.Usagef("convert %s: %w", file, err)
				}
			}
			text, err := converted(&converter, output)
			if err != nil {
				return command.Usage(err)
			}
			_, err = io.WriteString(cmd.OutOrStdout(), text)
			return err
		}),
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&files, "filename", "f", nil, "A file of YAML or JSON, or - for the standard input; may be repeated.")
	flags.StringVarP(&output, "output", "o", convertOutputs[0], "yaml for all objects; values for a values file of the chart, with the GPUFleet's spec; objects for what that file cannot hold.")
	flags.StringVar(&converter.DriverName, "driver-name", service.DefaultDriver().Name, "Name of the DRA driver.")
	flags.StringSliceVar(&converter.MIGProfiles, "mig-profiles", nil, "MIG profiles whose nvidia.com/mig-* resources get a DeviceClass, beside those that the files name.")
	return cmd
}

func converted(converter *convert.Converter, output string) (string, error) {
	if output == "yaml" {
		return converter.YAML()
	}
	result, err := converter.Result()
	if err != nil {
		return "", err
	}
	if output == "values" {
		return result.ValuesYAML()
	}
	return result.ObjectsYAML()
}
