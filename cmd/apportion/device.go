package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/cmd/internal/service"
	gpufacts "apportion.dev/apportion/pkg/gpu"
	"apportion.dev/apportion/pkg/gpu/release"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// freeWithin is how long the node's programs may take to let go of the driver: they may be
// reading GPUs, and an MPS daemon waits for its clients.
const freeWithin = time.Minute

// releaseOptions are the flags of "device release".
type releaseOptions struct {
	driver service.Driver
	time   time.Duration
	back   bool
}

func newDeviceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "device", Short: "Maintain the GPUs of this node",
		Example: `# Before a GPU is reset, or the NVIDIA driver is unloaded
apportion device release

# Put a GPU back into use that you have examined
apportion device clear GPU-4f3a1b2c-8d0e-4c55-9d3b-0f6a7c1e2d34`,
	}
	cmd.AddCommand(newClearCommand(), newReleaseCommand())
	return cmd
}

func newReleaseCommand() *cobra.Command {
	o := &releaseOptions{driver: service.DefaultDriver(), time: release.Default}
	cmd := &cobra.Command{
		Use:   "release [GPU]",
		Short: "Release the NVIDIA driver for a reset or upgrade",
		Long: `Tells Apportion's components on this node to release the NVIDIA driver, and waits until
they have, so that a GPU can be reset or the driver unloaded. GPUs stay published, but are
not allocated meanwhile. Running pods keep theirs: delete those that use the GPU first.

The components use the driver again when --for expires, or after --back. MPS daemons stop,
which ends their clients' work: on the whole node, or only on the GPU whose UUID you specify.`,
		Example: `# Reset a GPU
apportion device release GPU-4f3a1b2c-8d0e-4c55-9d3b-0f6a7c1e2d34
nvidia-smi --gpu-reset -i GPU-4f3a1b2c-8d0e-4c55-9d3b-0f6a7c1e2d34
apportion device release --back`,
		PreRunE: onNodeOnly,
		RunE: func(cmd *cobra.Command, args []string) error {
			said, err := o.run(cmd.Context(), strings.Join(args, ""))
			if err == nil {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), said)
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.driver.Name, "driver-name", o.driver.Name, "Name of the DRA driver, if not the installed one.")
	flags.StringVar(&o.driver.PluginsDir, "kubelet-plugins-directory-path", o.driver.PluginsDir, "The kubelet's directory for plugins' data.")
	flags.DurationVar(&o.time, "for", o.time, "Maximum time for which the NVIDIA driver stays released.")
	flags.BoolVar(&o.back, "back", false, "End the release now.")
	return cmd
}

func (o *releaseOptions) run(ctx context.Context, gpu string) (said string, err error) {
	switch {
	case gpu != "" && !gpufacts.IsUUID(gpu):
		return "", command.Usagef("%q is not the UUID of a GPU: nvidia-smi -L shows them", gpu)
	case o.time <= 0:
		return "", command.Usagef("--for %s: specify a positive duration, such as 30m", o.time)
	}
	if err := o.driver.Check(); err != nil {
		return "", command.Usage(err)
	}
	folder := release.In(o.driver.Folder())
	if _, err := os.Stat(string(folder)); errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("there is no directory %s: run this on a node with the plugin, or in its pod", folder)
	}
	if o.back {
		return "The NVIDIA driver is used again.", folder.End()
	}
	until := time.Now().Add(o.time)
	if err := folder.Ask(release.Request{GPU: gpu, Until: until}); err != nil {
		return "", err
	}
	daemons, err := filepath.Glob(filepath.Join(o.driver.Folder(), "mps", "GPU-*"))
	if gpu != "" {
		daemons = []string{filepath.Join(o.driver.Folder(), "mps", gpu)}
	}
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, freeWithin)
	defer cancel()
	if err := release.Free(ctx, append(daemons, string(folder), computedomain.DaemonDir(o.driver.Folder()))...); err != nil {
		// A request that stayed would keep the node's other GPUs from new pods.
		return "", errors.Join(fmt.Errorf("the plugin, the exporter or an MPS or IMEX daemon still uses the NVIDIA driver, see their logs; "+
			"nothing was released, and if a GPU hangs, reboot the node: %w", err), folder.End())
	}
	return fmt.Sprintf("Apportion does not use the NVIDIA driver until %s, or until you run this command with --back.", until.Format(time.TimeOnly)), nil
}
