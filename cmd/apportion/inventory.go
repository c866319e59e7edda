//go:build linux && cgo

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/cmd/internal/sharing"
	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/fleet/doctor"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/driverfiles"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/report"
)

// inventoryOptions are the flags of "inventory".
type inventoryOptions struct {
	nvmlLibrary string
	driverRoot  string
	fake        string
	machine     string
	nodeName    string
	driverName  string
	exclude     []string
	sharing     sharing.Flags
	output      *outputFlag
}

func newInventoryCommand() *cobra.Command {
	o := &inventoryOptions{output: newOutputFlag("table", "json", "yaml", "slices")}
	cmd := &cobra.Command{
		Use:   "inventory",
		Short: inventoryShort,
		Long: `Reads the GPUs of this machine, or fake ones, and shows the devices that the kubelet
plugin would publish. -o json and -o yaml print the facts that were read; -o slices
prints the ResourceSlice objects. It does not test memory limits, so memoryEnforcement is
"none" here even where the kubelet plugin publishes "nvml". The flags for shares and
partitions are the kubelet plugin's.`,
		Example: `# This machine's GPUs
apportion inventory
# The ResourceSlices of a node with eight H100
apportion inventory --fake h100-sxm5-80gb:8 --node-name node-a -o slices
# The same GPUs with four replicas each
apportion inventory --fake h100-sxm5-80gb:8 --sharing-replicas 4
# A fake machine, as it is now
apportion inventory --machine /var/lib/apportion/fake`,
		RunE: func(cmd *cobra.Command, _ []string) error { return inputMistake(o.run(cmd)) },
	}
	flags := cmd.Flags()
	flags.StringVar(&o.nvmlLibrary, "nvml-library", "", "Path of libnvidia-ml.so.1; searched for under --driver-root if empty.")
	flags.StringVar(&o.driverRoot, "driver-root", "/", "Root directory of the node or of the NVIDIA driver, below which the driver is searched for.")
	flags.StringVar(&o.fake, "fake", "", "Fake GPUs in place of this machine's, such as h100-sxm5-80gb:8.")
	flags.StringVar(&o.machine, "machine", os.Getenv(machineEnv), `Directory of a fake machine created by "fake create" (environment: `+machineEnv+`).`)
	flags.StringVar(&o.nodeName, "node-name", os.Getenv(nodeEnv), "Name of the node (environment: "+nodeEnv+"); defaults to the fake machine's, or the host's.")
	flags.StringVar(&o.driverName, "driver-name", "gpu.apportion.dev", "Name of the DRA driver.")
	flags.StringSliceVar(&o.exclude, "exclude-devices", nil, "GPUs that are not published: UUIDs, PCI addresses or product names, separated by commas.")
	o.sharing.Add(flags)
	flags.VarP(o.output, "output", "o", "Output format.")
	return cmd
}

// complete checks the flags and fills in what they leave open.
func (o *inventoryOptions) complete(cmd *cobra.Command) error {
	switch other := o.fake + o.nvmlLibrary; {
	case o.fake != "" && o.nvmlLibrary != "", other != "" && cmd.Flags().Changed("machine"):
		return command.Usagef("specify only one of --fake, --machine and --nvml-library")
	case other != "":
		o.machine = "" // The flag that was given wins over the environment.
	}
	if o.nvmlLibrary != "" {
		if _, err := os.Stat(o.nvmlLibrary); err != nil {
			return command.Usagef("--nvml-library: %w", err)
		}
	}
	if o.nodeName == "" && o.machine == "" {
		host, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("find this host's name (specify --node-name): %w", err)
		}
		o.nodeName = strings.ToLower(host)
	}
	return nil
}

func (o *inventoryOptions) run(cmd *cobra.Command) (err error) {
	if err := o.complete(cmd); err != nil {
		return err
	}
	policy := devicemodel.Policy{Exclude: o.exclude}.ForDriver(o.driverName)
	if err := errors.Join(o.sharing.Apply(&policy), policy.Validate()); err != nil {
		return command.Usage(err)
	}
	if o.fake != "" {
		gpus, err := fakegpu.GPUsForNode(o.fake, o.nodeName)
		if err != nil {
			return err
		}
		if o.machine, err = os.MkdirTemp("", "apportion-inventory-"); err != nil {
			return fmt.Errorf("create a fake machine: %w", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(o.machine)) }()
		if _, err := fakegpu.Create(o.machine, fakegpu.Spec{Node: o.nodeName, GPUs: gpus}); err != nil {
			return err
		}
	}
	node, err := o.read(cmd.Context())
	if err != nil {
		return err
	}
	if node.Problem != "" {
		return errors.New(node.Problem)
	}
	if err := (driverfiles.Search{Dir: o.driverRoot}).Unsupported(); err != nil && o.machine == "" {
		cmd.PrintErrf("Warning: %v.\n", err)
	}
	policy.Health = health.StepAll(nil, node, health.Setting{}, time.Now())
	model := devicemodel.Build(node, policy)
	if o.output.value == "slices" {
		if slices.ContainsFunc(node.GPUs, func(gpu inventory.GPU) bool { return gpu.Problem == "" && gpu.MemoryLimits == nil }) {
			cmd.PrintErrln(`Note: memory limits were not tested; the kubelet plugin publishes memoryEnforcement "nvml" where NVML can enforce them.`)
		}
		return printDocuments(cmd.OutOrStdout(), report.Slices(o.driverName, o.nodeName, model))
	}
	text, err := o.output.text(node, report.Table(o.nodeName, node, model))
	if err == nil {
		_, err = io.WriteString(cmd.OutOrStdout(), text)
	}
	return err
}

// read reads the node once, through the NVML and sysfs that the flags name. A fake
// machine names the node unless a flag does.
func (o *inventoryOptions) read(ctx context.Context) (node inventory.Node, err error) {
	if o.driverRoot, err = filepath.Abs(o.driverRoot); err != nil {
		return node, fmt.Errorf("--driver-root: %w", err)
	}

	library := inventory.OpenLibrary(o.nvmlLibrary, o.driverRoot)
	library.FindRoot = true
	hardware := inventory.Options{Library: library, SysFS: inventory.SysFS(o.driverRoot)}
	if o.machine != "" {
		m, err := fakegpu.Open(o.machine)
		if err != nil {
			return node, err
		}
		s, err := m.Summary()
		if err != nil {
			return node, err
		}
		o.nodeName = cmp.Or(o.nodeName, s.Node)
		hardware = inventory.Options{Library: m.NVML(), SysFS: m.SysFS()}
	}
	source := inventory.NewNVML(hardware)
	defer func() { err = errors.Join(err, source.Close()) }()
	return source.Snapshot(ctx)
}

// statusWithoutPlugin is what the hardware tells about this node. why is the reason that the plugin does not answer.
func statusWithoutPlugin(ctx context.Context, driverRoot string, why error, now time.Time) (fleet.GPUNodeStatus, error) {
	o := inventoryOptions{driverRoot: driverRoot}
	node, err := o.read(ctx)
	if err != nil {
		return fleet.GPUNodeStatus{}, err
	}
	status := doctor.WithoutPlugin(node, inventory.GPUsOnBus(inventory.SysFS(o.driverRoot)), why, now)
	// The Driver condition already says why there is none.
	if found, err := (driverfiles.Search{Dir: o.driverRoot, Auto: true}).Find(); err == nil {
		status.DriverRoot = found.Root
	}
	return status, nil
}
