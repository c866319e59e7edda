package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/fleet/bundle"
	gpucheck "apportion.dev/apportion/pkg/fleet/check"
	"apportion.dev/apportion/pkg/fleet/doctor"
)

// bundleTimeout bounds finding what to collect, and reading each file.
const bundleTimeout = 30 * time.Second

// bundleDoctorTimeout is longer, because the checks list all pods and claims.
const bundleDoctorTimeout = 5 * time.Minute

type supportBundleOptions struct {
	surroundings
	clusterFlags
	node, file string
	check      bool
}

func newSupportBundleCommand(s surroundings) *cobra.Command {
	o := &supportBundleOptions{surroundings: s}
	cmd := &cobra.Command{
		Use:   "support-bundle [NODE]",
		Short: "Write one archive with what a bug report needs",
		Long: fmt.Sprintf(`Runs "apportion check" and "apportion doctor", then writes a tar.gz with their results, versions,
GPUNodes, Events, and for each node its inventory, its ResourceSlices and the last %d lines of
Apportion's logs. Without NODE it describes up to %d nodes, those with a problem first.

The archive has no Secrets, no environment of any pod, no log or spec of a user's pod, and no message
of the container runtime about such a pod. It does have the names of nodes, namespaces, pods and
claims: look through it before you publish it. What cannot be read or checked is listed in
missing.txt, and does not fail the command.`, bundle.LogLines, bundle.MaxNodes),
		Example: `# For a bug report
apportion support-bundle
# One node, without starting pods
apportion support-bundle gpu-node-7 --check=false`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				o.node = args[0]
			}
			return o.run(cmd)
		},
	}
	flags := cmd.Flags()
	o.addClusterFlags(flags, "Namespace in which Apportion is installed; all namespaces are searched by default.")
	flags.StringVar(&o.file, "file", "", "Path of the archive, which must not exist; apportion-support-TIME.tar.gz by default.")
	flags.BoolVar(&o.check, "check", true, "Run the check, whose pods use free GPUs for about a minute.")
	return cmd
}

func (o *supportBundleOptions) run(cmd *cobra.Command) error {
	c, err := o.connect(o.kubeconfig, o.context)
	if err != nil {
		return err
	}
	now := o.now()
	name := "apportion-support-" + now.UTC().Format("20060102-150405")
	if o.file == "" {
		o.file = name + ".tar.gz"
	}
	// The file is created first, so that a wrong path is reported before the wait.
	file, err := os.OpenFile(o.file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("create the archive: %w; specify another --file", err)
	}
	archive, err := o.collect(cmd.Context(), c, cmd.ErrOrStderr())
	if err == nil {
		err = archive.Write(file, name, now)
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(o.file))
	}
	if err := warn(cmd.ErrOrStderr(), archive.Missing); err != nil {
		return err
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), o.file)
	return err
}

// collect runs the check first, so that the logs and Events show it.
func (o *supportBundleOptions) collect(ctx context.Context, c *clients, progress io.Writer) (*bundle.Archive, error) {
	archive := &bundle.Archive{}
	if o.check {
		result, err := gpucheck.Run(ctx, gpucheck.Options{Client: c.typed, GPUNodes: c.gpuNodes, Node: o.node, Namespace: o.namespace, Progress: progress})
		if errors.Is(err, gpucheck.ErrInterrupted) {
			return nil, err
		}
		archive.Add(ctx, bundleTimeout, bundle.File{Name: "check.json", Read: func(context.Context) ([]byte, error) {
			if err != nil {
				return nil, err
			}
			return json.MarshalIndent(result, "", "  ")
		}})
	}
	if _, err := fmt.Fprintln(progress, "collecting objects and logs"); err != nil {
		return nil, err
	}
	trusted := archive.AddDoctor(ctx, bundleDoctorTimeout, doctor.Options{
		Client: c.typed, GPUNodes: c.gpuNodes, Namespace: o.namespace, Node: o.node, Now: o.now(),
	})
	finding, cancel := context.WithTimeout(ctx, bundleTimeout)
	defer cancel()
	cluster := bundle.Cluster{Client: c.typed, GPUNodes: c.gpuNodes, Exec: bundle.Exec(c.config, c.typed)}
	files, err := cluster.Files(finding, bundle.Scope{Namespace: o.namespace, Node: o.node, Trusted: trusted, Version: command.Version(), Commit: command.Commit()})
	if err != nil {
		return nil, err
	}
	archive.Add(ctx, bundleTimeout, files...)
	return archive, ctx.Err()
}
