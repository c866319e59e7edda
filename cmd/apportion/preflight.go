package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/cmd/internal/service"
	"apportion.dev/apportion/deployments/helm"
	"apportion.dev/apportion/pkg/fleet/preflight"
	"apportion.dev/apportion/pkg/util/display"
)

// Exit statuses of preflight.
const (
	errBlocked          = command.Status(3)
	errMigrationBlocked = command.Status(4)
	errNotChecked       = command.Status(5)
)

func newPreflightCommand(s surroundings) *cobra.Command {
	cluster := clusterFlags{namespace: "apportion-system"}
	options := preflight.Options{Presets: helm.Platforms}
	output := newOutputFlag("text", "json", "yaml", "values", "objects")
	cmd := &cobra.Command{
		Use:   "preflight",
		Short: "Show what would break in a cluster, and the values to install with",
		Long: `Reads a cluster and says what would break if Apportion were installed and took over from the
device plugin, and how to avoid it. It converts the settings of the device plugin and the GPU
Operator into chart values. It changes nothing.

The exit status is 3 if something blocks the installation, 4 if something blocks only a
migration, and 5 if no blocker was found but something could not be read.`,
		Example: `# The report
apportion preflight
# A values file for Helm, and objects for kubectl apply
apportion preflight -o values > values.yaml
apportion preflight -o objects > objects.yaml`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			options.Namespace = cluster.namespace
			if err := validatePreflight(options); err != nil {
				return err
			}
			c, err := s.connect(cluster.kubeconfig, cluster.context)
			if err != nil {
				return err
			}
			snapshot, err := preflight.Read(cmd.Context(), c.config, options)
			if err != nil {
				return err
			}
			report := preflight.Check(snapshot, options)
			report.Found.Context = c.context
			if err := printPreflight(cmd.OutOrStdout(), cmd.ErrOrStderr(), output.value, report); err != nil {
				return err
			}
			return preflightStatus(report)
		},
	}
	flags := cmd.Flags()
	cluster.addClusterFlags(flags, "Namespace in which Apportion is to be installed.")
	flags.StringVar(&options.DriverName, "driver-name", service.DefaultDriver().Name, "Name of the DRA driver, if not the installed one.")
	flags.StringSliceVar(&options.Ignore, "ignore", nil, "Checks whose findings do not change the exit status.")
	flags.BoolVar(&options.TurnOffUnused, "turn-off-unused", false, "In a large cluster, let the values turn off the sharing and the partitions that no pod uses and that the device plugin does not offer.")
	flags.VarP(output, "output", "o", "What to print: the report as text, JSON or YAML, a values file for Helm, or the objects to apply beside the chart.")
	return cmd
}

func preflightChecks() (names []string) {
	for _, name := range preflight.Names() {
		names = append(names, string(name))
	}
	return names
}

func validatePreflight(o preflight.Options) error {
	names := preflightChecks()
	for _, name := range o.Ignore {
		if !slices.Contains(names, name) {
			return command.Usagef("--ignore: unknown check %q; valid values: %s", name, strings.Join(names, ", "))
		}
	}
	if len(validation.IsDNS1123Subdomain(o.DriverName)) > 0 {
		return command.Usagef("--driver-name: %q is not a DNS name such as %s", o.DriverName, service.DefaultDriver().Name)
	}
	if len(validation.IsDNS1123Label(o.Namespace)) > 0 {
		return command.Usagef("--namespace: %q is not the name of a namespace", o.Namespace)
	}
	return nil
}

// printPreflight keeps the files for Helm and kubectl clean: their blockers go to stderr.
func printPreflight(stdout, stderr io.Writer, form string, report preflight.Report) error {
	switch form {
	case "json", "yaml":
		return display.PrintObject(stdout, form, report)
	case "values":
		fmt.Fprint(stderr, report.Problems())
		values, err := report.ValuesFile()
		if err == nil {
			_, err = io.WriteString(stdout, values)
		}
		return errors.Join(warn(stderr, report.Notes), err)
	case "objects":
		fmt.Fprint(stderr, report.Problems())
		return printDocuments(stdout, report.Objects())
	}
	text, err := report.Text()
	if err == nil {
		_, err = io.WriteString(stdout, text)
	}
	return err
}

func preflightStatus(report preflight.Report) error {
	switch blockers := report.Blockers(); {
	case len(blockers) > 0 && blockers[0].Severity == preflight.Blocker:
		return errBlocked
	case len(blockers) > 0:
		return errMigrationBlocked
	case len(report.NotChecked) > 0:
		return errNotChecked
	}
	return nil
}
