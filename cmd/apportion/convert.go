package main

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/cmd/internal/service"
	"apportion.dev/apportion/pkg/fleet/convert"
)

func newConvertCommand() *cobra.Command {
	var files []string
	var converter convert.Converter
	cmd := &cobra.Command{
		Use:   "convert",
		Short: "Turn settings of NVIDIA's device plugin and operator into a GPUFleet and DeviceClasses",
		Long: `Reads configs of the device plugin (alone or in a ConfigMap), a ClusterPolicy or the GPU
operator's Helm values, ResourceQuotas and Kueue's ClusterQueues. It prints a GPUFleet and
DeviceClasses, after a comment for each setting that has no counterpart or that you have to
change yourself. It changes nothing.`,
		Example: `# A ConfigMap with time-slicing
apportion convert -f time-slicing-config.yaml
# DeviceClasses for pods that ask for nvidia.com/mig-1g.10gb and nvidia.com/mig-3g.40gb
apportion convert -f cluster-policy.yaml --mig-profiles 1g.10gb,3g.40gb`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(files) == 0 && len(converter.MIGProfiles) == 0 {
				return command.Usagef("nothing to convert: specify a file with -f, or --mig-profiles")
			}
			for _, file := range files {
				read := os.ReadFile
				if file == "-" {
					read = func(string) ([]byte, error) { return io.ReadAll(cmd.InOrStdin()) }
				}
				data, err := read(file)
				if err == nil {
					err = converter.Read(data)
				}
				if err != nil {
					return fmt.Errorf("convert %s: %w", file, err)
				}
			}
			text, err := converter.YAML()
			if err == nil {
				_, err = io.WriteString(cmd.OutOrStdout(), text)
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&files, "filename", "f", nil, "A file of YAML or JSON, or - for the standard input; may be repeated.")
	flags.StringVar(&converter.DriverName, "driver-name", service.DefaultDriver().Name, "Name of the DRA driver.")
	flags.StringSliceVar(&converter.MIGProfiles, "mig-profiles", nil, "MIG profiles whose nvidia.com/mig-* resources get a DeviceClass, beside those that the files name.")
	return cmd
}
