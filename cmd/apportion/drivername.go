package main

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/node/control"
	"apportion.dev/apportion/pkg/protocol/drivername"
)

// nameFinder gives --driver-name the installed name, unless the user has given one.
type nameFinder struct {
	// cmd is the command that runs; nil if it has no such flag.
	cmd *cobra.Command
	// classes are the cluster's, once the command has connected.
	classes  []*resourceapi.DeviceClass
	warnings []string
}

// begin looks at a node's directories, for the commands that run there.
func (f *nameFinder) begin(cmd *cobra.Command, _ []string) error {
	if cmd.Flags().Lookup("driver-name") == nil {
		return nil
	}
	f.cmd = cmd

	plugins := cmd.Flags().Lookup("kubelet-plugins-directory-path")
	if plugins == nil || f.specified() {
		return nil
	}
	names, err := fs.Glob(os.DirFS(plugins.Value.String()), "*/"+control.SocketName)
	for i := range names {
		names[i] = path.Dir(names[i])
	}
	return errors.Join(err, f.choose(names))
}

// connecting has connect look at the cluster's classes too.
func (f *nameFinder) connecting(connect func(kubeconfig, context string) (*clients, error)) func(string, string) (*clients, error) {
	return func(kubeconfig, context string) (*clients, error) {
		c, err := connect(kubeconfig, context)
		if err != nil || f.cmd == nil {
			return c, err
		}

		classes, err := c.typed.ResourceV1().DeviceClasses().List(f.cmd.Context(), metav1.ListOptions{})
		switch {
		case err == nil:
			f.classes = pointers(classes.Items)
			return c, f.choose(drivername.Installed(f.classes))
		case apierrors.IsForbidden(err) && !f.specified():
			f.warnings = []string{"You may not list DeviceClasses, so the driver is assumed to be " + drivername.Default + ": specify --driver-name"}
		}
		return c, nil // After any other error, the command's own requests fail too, and say more.
	}
}

// reading extends a connect from [nameFinder.connecting] for the commands that change nothing. Only those
// fall back to NVIDIA's DRA driver where Apportion is not installed.
func (f *nameFinder) reading(connect func(kubeconfig, context string) (*clients, error)) func(string, string) (*clients, error) {
	return func(kubeconfig, context string) (*clients, error) {
		c, err := connect(kubeconfig, context)
		if err != nil || f.cmd == nil {
			return c, err
		}

		name := f.cmd.Flags().Lookup("driver-name").Value
		if !f.specified() && drivername.OnlyNVIDIA(f.classes) {
			err = name.Set(drivername.NVIDIA)
		}
		c.foreignDriver = drivername.IsForeign(name.String(), f.classes)
		c.classes = f.classes
		c.noDriver = f.isAbsent(c, name.String())
		return c, err
	}
}

const noDriverNotice = "No DRA driver for GPUs was found, and the GPUs and pods of NVIDIA's device plugin are not shown. " +
	"Run `apportion preflight` to see what an installation needs."

// isAbsent is false where that is not known. The command's own requests then fail too, and say why.
func (f *nameFinder) isAbsent(c *clients, driver string) bool {
	if len(drivername.Installed(f.classes)) > 0 || c.foreignDriver {
		return false
	}
	published, err := c.typed.ResourceV1().ResourceSlices().List(f.cmd.Context(), metav1.ListOptions{FieldSelector: resourceapi.ResourceSliceSelectorDriver + "=" + driver, Limit: 1})
	return err == nil && len(published.Items) == 0 && published.Continue == ""
}

func (f *nameFinder) specified() bool { return f.cmd.Flags().Changed("driver-name") }

// foreignNotice says whose devices are shown, for a driver that is not Apportion.
func foreignNotice(driver string) string {
	if driver == drivername.NVIDIA {
		return "Showing the devices of NVIDIA's DRA driver, " + driver + "."
	}
	return "Showing the devices of the DRA driver " + driver + ", which is not Apportion."
}

// end runs only after a success, so that a failure has one message.
func (f *nameFinder) end(cmd *cobra.Command, _ []string) error {
	return warn(cmd.ErrOrStderr(), f.warnings)
}

func (f *nameFinder) choose(names []string) error {
	switch {
	case f.specified() || len(names) == 0 || slices.Contains(names, drivername.Default):
		return nil
	case len(names) > 1:
		return command.Usagef("Apportion is installed as %s: choose one with --driver-name", strings.Join(names, " and "))
	}
	return f.cmd.Flags().Lookup("driver-name").Value.Set(names[0])
}

func pointers[T any](items []T) (all []*T) {
	for i := range items {
		all = append(all, &items[i])
	}
	return all
}
