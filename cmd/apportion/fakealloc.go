//go:build linux && cgo

package main

import (
	"os"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/fake/workload"
	"apportion.dev/apportion/pkg/node/memlimit"
)

const (
	// visibleGPU is the --gpu of "allocate" for the first device whose nodes are in /dev.
	visibleGPU = "visible"
	// exitOutOfMemory is the exit status of "allocate" when an amount is refused.
	exitOutOfMemory = command.Status(3)
)

func (o *fakeOptions) allocateCommand() *cobra.Command {
	var p workload.Program
	var checkDevice bool
	var cmd *cobra.Command
	cmd = o.onGPU(&cobra.Command{
		Use:   "allocate [SIZE...]",
		Short: "Allocate GPU memory, and compute, as a process in a container does",
		Long: `Allocates amounts of the GPU's memory one after the other, for the cgroup that the
command runs in, and frees them at its end. It ends with exit status 3 at the first
amount that is refused: by the cgroup's limit, by the container's share, or by a full
GPU. In a container it needs the machine's directory, writable, and the GPU's device
node. --gpu may also be the UUID of a MIG device, or "visible": the first GPU or MIG
device whose device nodes are in /dev. With --sm-percent it keeps the device busy as
long as it runs; then no SIZE is needed.`,
		Example: `apportion fake allocate --gpu 0 9Gi 2Gi
apportion fake allocate --gpu visible --sm-percent 40 --hold 9Gi`,
	}, func(m *fakegpu.Machine, sizes []string) (string, error) {
		if len(sizes) == 0 && p.SMPercent == 0 {
			return "", command.Usagef("SIZE is missing: an amount of memory such as 9Gi")
		}
		if p.SMPercent > 100 {
			return "", command.Usagef("--sm-percent is at most 100, not %d", p.SMPercent)
		}
		for _, size := range sizes {
			bytes, err := parseBytes(size)
			if err != nil || bytes == 0 {
				return "", command.Usagef("%q is not an amount of memory: write it like 9Gi", size)
			}
			p.Amounts = append(p.Amounts, bytes)
		}
		dev := "/dev"
		if !checkDevice {
			dev = ""
		}
		device, err := findDevice(m, o.gpu, dev)
		if err != nil {
			return "", err
		}
		cgroup, err := memlimit.Of(os.DirFS("/"), "self")
		if err != nil {
			return "", err
		}
		enough, err := p.Run(cmd.Context(), cmd.OutOrStdout(), m, device, cgroup)
		if err == nil && !enough {
			err = exitOutOfMemory
		}
		return "", err
	})
	flags := cmd.Flags()
	flags.BoolVar(&checkDevice, "device-check", true, "Refuse to run where the GPU's device node is not in /dev, as CUDA does.")
	flags.BoolVar(&p.Hold, "hold", false, "Keep what was allocated until the process is terminated.")
	flags.Uint32Var(&p.SMPercent, "sm-percent", 0, "Keep the multiprocessors busy for this part of the time.")
	return cmd
}

// findDevice is the device that --gpu names, whose nodes must be in the folder dev unless
// that is empty.
func findDevice(m *fakegpu.Machine, gpu, dev string) (string, error) {
	switch {
	case gpu == visibleGPU && dev == "":
		return "", command.Usagef("--gpu %s needs the device check", visibleGPU)
	case gpu == visibleGPU:
		return workload.FirstVisible(m, dev)
	case dev != "":
		return gpu, m.CheckDeviceNode(dev, gpu)
	}
	return gpu, nil
}
