//go:build linux && cgo

package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

func (o *fakeOptions) setCommand() *cobra.Command {
	var idle bool
	var load fakegpu.Load
	var cmd *cobra.Command
	cmd = o.onGPU(&cobra.Command{
		Use:   "set",
		Short: "Set utilization, memory in use and processes of a GPU",
		Long: `Sets what runs on a GPU; what no flag names stays as it is. --process may be
repeated, and then names all processes; its fields are pid, memory, type (compute
or graphics), mig (UUID of a MIG device) and name.`,
		Example: `apportion fake set --gpu 0 --utilization 80 --memory-used 20Gi
apportion fake set --gpu 0 --process pid=4711,memory=10Gi,name=train
apportion fake set --gpu 0 --idle`,
	}, func(m *fakegpu.Machine, _ []string) (string, error) {
		given := cmd.Flags().Changed
		if !slices.ContainsFunc([]string{"idle", "utilization", "memory-utilization", "memory-used", "process"}, given) {
			return "", command.Usagef("nothing to set: specify --utilization, --memory-utilization, --memory-used, --process or --idle")
		}
		return "load of GPU " + o.gpu + " set", m.UpdateLoad(o.gpu, func(l *fakegpu.Load) error {
			if idle {
				*l = fakegpu.Load{}
			}
			if given("utilization") {
				l.GPUPercent = load.GPUPercent
			}
			if given("memory-utilization") {
				l.MemoryPercent = load.MemoryPercent
			}
			if given("memory-used") {
				l.MemoryBytes = load.MemoryBytes
			}
			if given("process") {
				l.Processes = load.Processes
			}
			return nil
		})
	})
	flags := cmd.Flags()
	flags.BoolVar(&idle, "idle", false, "Nothing runs, apart from what other flags name.")
	flags.Uint32Var(&load.GPUPercent, "utilization", 0, "Utilization of the GPU in percent.")
	flags.Uint32Var(&load.MemoryPercent, "memory-utilization", 0, "Utilization of its memory controller in percent.")
	flags.Func("memory-used", "Memory in use, an `AMOUNT` such as 20Gi.", func(text string) (err error) {
		load.MemoryBytes, err = parseBytes(text)
		return err
	})
	flags.Func("process", "A `PROCESS`: pid=NUMBER and, after commas, any of memory=AMOUNT, type=compute|graphics, mig=UUID and name=NAME.", func(text string) error {
		p, err := parseProcess(text)
		load.Processes = append(load.Processes, p)
		return err
	})
	flags.Lookup("process").Annotations = map[string][]string{repeatable: nil}
	return cmd
}

func parseBytes(text string) (uint64, error) {
	q, err := resource.ParseQuantity(text)
	if err != nil || q.Sign() < 0 {
		return 0, fmt.Errorf("%q is not an amount of memory: write it like 20Gi", text)
	}
	return uint64(q.Value()), nil
}

func parseProcess(text string) (fakegpu.Process, error) {
	var p fakegpu.Process
	for field := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(field, "=")
		switch key {
		case "pid":
			pid, err := strconv.ParseUint(value, 10, 32)
			if err != nil || pid == 0 {
				return p, fmt.Errorf("%q is not a process ID", value)
			}
			p.PID = uint32(pid)
		case "memory":
			bytes, err := parseBytes(value)
			if err != nil {
				return p, err
			}
			p.MemoryBytes = bytes
		case "type":
			if value != "compute" && value != "graphics" {
				return p, fmt.Errorf("unknown type %q; valid values: compute, graphics", value)
			}
			p.Graphics = value == "graphics"
		case "mig":
			p.MIGDevice = value
		case "name":
			p.Name = value
		default:
			return p, fmt.Errorf("unknown field %q; valid values: pid, memory, type, mig, name", key)
		}
	}
	if p.PID == 0 {
		return p, fmt.Errorf("pid is missing")
	}
	return p, nil
}
