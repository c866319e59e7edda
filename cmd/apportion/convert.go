package main

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/cmd/internal/service"
	"apportion.dev/apportion/pkg/fleet/convert"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
	"apportion.dev/apportion/pkg/util/kustomize"
	"apportion.dev/apportion/pkg/util/userfile"
)

func newConvertCommand() *cobra.Command {
	var files []string
	var recursive bool
	output := newOutputFlag("yaml", "values", "objects")
	var converter convert.Converter
	cmd := &cobra.Command{
		Use:   "convert",
		Short: "Turn settings of NVIDIA's device plugin and operator into a GPUFleet and DeviceClasses",
		Long: `Reads the device plugin's configs, ConfigMap, DaemonSet or Helm values, a ClusterPolicy or
the GPU Operator's Helm values, configs of mig-parted, Nodes, ResourceQuotas and Kueue's
ClusterQueues. Helm values may be inside a HelmRelease, a HelmChart or an Argo CD Application.
A directory with a kustomization is built with kubectl.

It prints a GPUFleet, DeviceClasses and rewritten quotas, after a comment for each setting
that is not converted or that you have to change yourself. It changes nothing.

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
			all, err := filesOf(files, recursive)
			if err != nil {
				return command.Usage(err)
			}
			for _, file := range all {
				read := userfile.ReadFile
				built := isBuilt(file)
				if built {
					read = func(dir string) ([]byte, error) { return kustomize.Build(cmd.Context(), dir) }
				}
				if file == "-" {
					read = func(string) ([]byte, error) { return userfile.Read(cmd.InOrStdin()) }
				}
				data, err := read(file)
				switch {
				case err != nil:
				case recursive && built:
					err = converter.ReadBuilt(file, data)
				case recursive && !slices.Contains(files, file):
					err = converter.ReadFound(file, data)
				default:
					err = converter.Read(data)
				}
				if err != nil {
					return command.Usagef("convert %s: %w", file, err)
				}
			}
			text, err := converted(&converter, output.value)
			if err != nil {
				return command.Usage(err)
			}
			_, err = io.WriteString(cmd.OutOrStdout(), text)
			return err
		}),
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&files, "filename", "f", nil, "File or directory of YAML or JSON, - for standard input. May be repeated.")
	flags.BoolVarP(&recursive, "recursive", "R", false, "Read subdirectories too, and skip the files of other programs.")
	flags.VarP(output, "output", "o", "yaml for all objects; values for a values file of the chart, with the GPUFleet's spec; objects for what that file cannot hold.")
	flags.StringVar(&converter.DriverName, "driver-name", service.DefaultDriver().Name, "Name of the DRA driver.")
	flags.StringSliceVar(&converter.MIGProfiles, "mig-profiles", nil, "MIG profiles whose nvidia.com/mig-* resources get a DeviceClass, beside those that the files name.")
	return cmd
}

// isBuilt reports whether a path is a directory whose kustomization kubectl can build. kubectl renders
// no helmCharts, whose values the converter reads from the file itself.
func isBuilt(path string) bool {
	text, err := userfile.ReadFile(filepath.Join(path, "kustomization.yaml"))
	hasCharts := err == nil && bytes.Contains(text, []byte("helmCharts:"))
	return manifests.HasKustomization(path) && !hasCharts
}

// filesOf puts the manifests of each directory in its place, unless the directory is built.
func filesOf(paths []string, recursive bool) (files []string, err error) {
	for _, path := range paths {
		if info, err := os.Stat(path); path == "-" || err != nil || !info.IsDir() || isBuilt(path) {
			files = append(files, path) // Reading it reports the error.
			continue
		}
		before := len(files)
		err := fs.WalkDir(os.DirFS(path), ".", func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
			case entry.IsDir() && name != "." && !recursive:
				return fs.SkipDir
			case !entry.IsDir() && userfile.IsManifest(name):
				files = append(files, filepath.Join(path, name))
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("read the directory %s: %w", path, err)
		}
		if len(files) == before {
			return nil, fmt.Errorf("directory %s has no .yaml, .yml or .json file: specify another, or add --recursive to read its subdirectories", path)
		}
	}
	return files, nil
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
