//go:build linux && cgo

package main

import (
	"strings"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/fake/fakeimex"
	"apportion.dev/apportion/pkg/fake/fakeroot"
)

func (o *fakeOptions) extrasCommand() *cobra.Command {
	return o.onMachine(&cobra.Command{
		Use:   "extras LIST",
		Short: "Set which host devices and graphics files the machine has",
		Long: `Gives the machine the extras in a list with commas, and no others. A new machine has "none".
  gdrcopy   the device node of GDRCopy
  gds       the device nodes and files of GPUDirect Storage
  mofed     two RDMA network cards
  imex      IMEX channel 0
  graphics  the files of EGL, GLX and Vulkan, and the GPUs' nodes in /dev/dri
  iommu     an IOMMU group for each GPU, and the kernel's VFIO`,
		Example: "apportion fake extras gdrcopy,imex",
	}, func(m *fakegpu.Machine, args []string) (string, error) {
		var extras []fakeroot.Extra
		if args[0] != "none" {
			for name := range strings.SplitSeq(args[0], ",") {
				extras = append(extras, fakeroot.Extra(name))
			}
		}
		return "extras: " + args[0], m.SetExtras(extras...)
	})
}

func (o *fakeOptions) writeSysfsCommand() *cobra.Command {
	return o.onMachine(&cobra.Command{
		Use: "write-sysfs PATH VALUE", Short: "Bind or unbind a GPU as a write to sysfs would", Hidden: true,
		Example: "apportion fake write-sysfs sys/bus/pci/drivers/nvidia/unbind 0000:18:00.0",
	}, func(m *fakegpu.Machine, args []string) (string, error) { return "", m.WriteSysfs(args[0], args[1]) })
}

func (o *fakeOptions) cliqueCommand() *cobra.Command {
	return o.onMachine(&cobra.Command{
		Use:   "clique NAME",
		Short: "Connect the machine with others by NVLink",
		Long: `Puts the machine's GPUs into the NVLink clique of that name, and gives it a stand-in for
nvidia-imex. A new machine has "none".`,
		Example: "apportion fake clique rack-1",
	}, func(m *fakegpu.Machine, args []string) (string, error) {
		if args[0] == "none" {
			return "clique: none", m.SetClique("")
		}
		return "clique: " + args[0], m.SetClique(args[0])
	})
}

// imexCommands are what a fake machine's nvidia-imex and nvidia-imex-ctl run.
func imexCommands() []*cobra.Command {
	return []*cobra.Command{{
		Use: "imex [ARGUMENT...]", Short: "Stand in for nvidia-imex", Example: "apportion fake imex -c config.cfg", Hidden: true, DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			return fakeimex.Daemon(cmd.Context(), args)
		},
	}, {
		Use: "imex-ctl [ARGUMENT...]", Short: "Stand in for nvidia-imex-ctl", Example: "apportion fake imex-ctl -q --u=imex.sock", Hidden: true, DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			return fakeimex.Control(cmd.Context(), args, cmd.OutOrStdout())
		},
	}}
}
