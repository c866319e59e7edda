//go:build linux && cgo

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/util/display"
)

func (o *fakeOptions) addCommand() *cobra.Command {
	slot := -1
	cmd := o.onMachine(&cobra.Command{
		Use:   "add-gpu [PRODUCT]",
		Short: "Plug a GPU in",
		Long: `Plugs a GPU into the first free slot, or into --slot. Without a product, the GPU that
was last in that slot comes back.`,
		Example: `apportion fake add-gpu h100-sxm5-80gb
apportion fake add-gpu --slot 3`,
	}, func(m *fakegpu.Machine, args []string) (string, error) {
		if slot < -1 {
			return "", command.Usagef("--slot %d: slots are 0 to %d", slot, fakegpu.MaxGPUs-1)
		}
		uuid, err := m.AddGPU(strings.Join(args, ""), slot)
		return "added " + uuid, err
	})
	cmd.Flags().IntVar(&slot, "slot", slot, "The slot, 0 to 15; -1 for the first free one.")
	return cmd
}

// gpuCommands are the commands that do one thing to one GPU.
func (o *fakeOptions) gpuCommands() []*cobra.Command {
	var commands []*cobra.Command
	for _, c := range []struct {
		use, short, long string
		do               func(*fakegpu.Machine, string) error
		done             string
	}{
		{"remove-gpu", "Pull a GPU out", `Pulls a GPU out of the machine, with its partitions. "add-gpu" puts it back.`,
			(*fakegpu.Machine).RemoveGPU, "removed"},
		{"restore-gpu", "Bring a lost GPU back", "Brings back a GPU that was lost, as it was before.",
			(*fakegpu.Machine).RestoreGPU, "restored"},
		{"reset-gpu", "Reset a GPU", `Resets a GPU that no process uses: a lost one comes back, the driver asks for no recovery
action any more, pending repairs are done, a pending MIG mode is applied, and partitions
are gone.`, (*fakegpu.Machine).ResetGPU, "reset"},
	} {
		commands = append(commands, o.onGPU(&cobra.Command{
			Use: c.use, Short: c.short, Long: c.long, Example: "apportion fake " + c.use + " --gpu 0",
		}, func(m *fakegpu.Machine, _ []string) (string, error) {
			return "GPU " + o.gpu + " " + c.done, c.do(m, o.gpu)
		}))
	}
	return slices.Insert(commands, 1, o.loseCommand())
}

func (o *fakeOptions) loseCommand() *cobra.Command {
	code := fakegpu.DefaultLoss
	cmd := o.onGPU(&cobra.Command{
		Use:   "lose-gpu",
		Short: "Let a GPU fall off the bus",
		Long: `The GPU is still counted, but every call on it fails unless NVML has cached the answer.
The code "unknown" is what silent firmware causes. With the default code XID 79 is raised.
"restore-gpu" brings it back. Codes are:
` + wrap(fakegpu.LossCodes()),
		Example: `apportion fake lose-gpu --gpu 0
apportion fake lose-gpu --gpu 0 --code irq-issue`,
	}, func(m *fakegpu.Machine, _ []string) (string, error) {
		return "GPU " + o.gpu + " lost", m.LoseGPUWith(o.gpu, code)
	})
	cmd.Flags().StringVar(&code, "code", code, "What the calls return.")
	return cmd
}

// stalledCalls is what "fail" and "heal" take in place of a property, for calls that are slow or hang.
const stalledCalls = "calls"

func (o *fakeOptions) failCommand() *cobra.Command {
	code := fakegpu.DefaultFailure
	var function string
	var delay time.Duration
	var sharedLock bool
	var cmd *cobra.Command
	cmd = o.addGPUFlag(o.onMachine(&cobra.Command{
		Use:   "fail PROPERTY",
		Short: "Make one property of a GPU fail, or make NVML's calls hang",
		Long: `The calls that read the property return an error; all others work. Properties are:
` + wrap(fakegpu.Properties()) + `
Codes are:
` + wrap(fakegpu.FailureCodes()) + `
With "calls" in place of a property, NVML's calls hang or are delayed until "heal calls".
Without --gpu, that applies to all GPUs and to the calls without a GPU, such as nvmlInit.`,
		Example: `apportion fake fail memory --gpu 2
apportion fake fail mig-create --gpu 2 --code in-use
apportion fake fail calls --gpu 2
apportion fake fail calls --function nvmlDeviceGetHandleByUUID --delay 1.5s`,
	}, func(m *fakegpu.Machine, args []string) (string, error) {
		switch {
		case args[0] == stalledCalls && cmd.Flags().Changed("code"):
			return "", command.Usagef("--code needs a property: calls that hang or are delayed return no error")
		case sharedLock && (args[0] != stalledCalls || o.gpu != "" || function != "" || delay != 0):
			return "", command.Usagef("--shared-lock needs %q, and cannot be combined with --gpu, --function or --delay", stalledCalls)
		case sharedLock:
			return "the calls of all GPUs and event sets hang", m.HoldSharedLock()
		case args[0] == stalledCalls && delay == 0:
			return o.callsOf(function) + " hang", m.Stall(o.gpu, function, fakegpu.Forever)
		case args[0] == stalledCalls:
			return fmt.Sprintf("%s take %s", o.callsOf(function), delay), m.Stall(o.gpu, function, delay)
		case function != "" || delay != 0:
			return "", command.Usagef("--function and --delay need %q in place of the property", stalledCalls)
		case o.gpu == "":
			return "", errNoGPU
		}
		return fmt.Sprintf("%s of GPU %s fails (%s)", args[0], o.gpu, code), m.Fail(o.gpu, args[0], code)
	}))
	cmd.Flags().StringVar(&code, "code", code, "What the calls return.")
	cmd.Flags().StringVar(&function, "function", "", `With "calls": the NVML function, such as nvmlInit; all if empty.`)
	cmd.Flags().DurationVar(&delay, "delay", 0, `With "calls": how long each call takes; 0 makes it hang.`)
	cmd.Flags().BoolVar(&sharedLock, "shared-lock", false, `With "calls": hang with a lock that all GPUs and event sets need.`)
	return cmd
}

// callsOf describes the calls of a function, or of all functions, on the chosen GPU.
func (o *fakeOptions) callsOf(function string) string {
	calls := "calls of " + cmp.Or(function, "NVML")
	if o.gpu != "" {
		calls += " on GPU " + o.gpu
	}
	return calls
}

// wrap writes words as indented lines.
func wrap(words []string) string {
	var rows []string
	for row := range slices.Chunk(words, 6) {
		rows = append(rows, "  "+strings.Join(row, ", "))
	}
	return strings.Join(rows, ",\n")
}

func (o *fakeOptions) healCommand() *cobra.Command {
	return o.addGPUFlag(o.onMachine(&cobra.Command{
		Use:   "heal [PROPERTY]",
		Short: "End the failure of a property of a GPU, or of all",
		Long: `Ends what "fail" did to a GPU. "heal calls" ends only hangs and delays: those that were
set for the GPU, or all of them without --gpu.`,
		Example: `apportion fake heal memory --gpu 2
apportion fake heal --gpu 2
apportion fake heal calls`,
	}, func(m *fakegpu.Machine, args []string) (string, error) {
		property := strings.Join(args, "")
		switch {
		case property == stalledCalls:
			return "ended the hangs and delays that were set for " + o.callsOf(""), m.EndStalls(o.gpu)
		case o.gpu == "":
			return "", errNoGPU
		case property == "":
			if err := m.EndStalls(o.gpu); err != nil {
				return "", err
			}
		}
		return fmt.Sprintf("%s of GPU %s works", cmp.Or(property, "everything"), o.gpu), m.Heal(o.gpu, property)
	}))
}

func (o *fakeOptions) xidCommand() *cobra.Command {
	instance := -1
	cmd := o.onGPU(&cobra.Command{
		Use:   "xid NUMBER",
		Short: "Raise an XID error on a GPU, or in one of its GPU instances",
		Long: `Raises an XID error. Every process that waits for NVML's events is woken. After an error
of the whole GPU that NVIDIA's Xid catalog links to the recovery action, the driver asks for
a reset until "reset-gpu".`,
		Example: "apportion fake xid 48 --gpu 1",
	}, func(m *fakegpu.Machine, args []string) (string, error) {
		xid, err := strconv.ParseUint(args[0], 10, 32)
		if err != nil {
			return "", command.Usagef("%q is not an XID: specify a number", args[0])
		}
		if instance < 0 {
			return fmt.Sprintf("XID %d on GPU %s", xid, o.gpu), m.RaiseXID(o.gpu, xid)
		}
		return fmt.Sprintf("XID %d in GPU instance %d of GPU %s", xid, instance, o.gpu), m.RaiseInstanceXID(o.gpu, xid, instance)
	})
	cmd.Flags().IntVar(&instance, "gpu-instance", instance, "Id of the GPU instance in which it is raised; -1 for the whole GPU.")
	return cmd
}

func (o *fakeOptions) conditionCommand() *cobra.Command {
	var said fakegpu.Condition
	var unitRepair bool
	var cmd *cobra.Command
	cmd = o.onGPU(&cobra.Command{
		Use:   "condition",
		Short: "Set what the NVIDIA driver says about a GPU's health",
		Long: `Sets what the driver says about a GPU's health; what no flag names stays as it is. Recovery
actions are:
` + wrap(fakegpu.RecoveryActions()) + `
Drivers before 570 know only gpu-reset and drain-and-reset, and raise no event for them.`,
		Example: `apportion fake condition --gpu 0 --recovery-action drain-and-reset
apportion fake condition --gpu 0 --memory-repair pending
apportion fake condition --gpu 0 --fabric in-progress`,
	}, func(m *fakegpu.Machine, _ []string) (string, error) {
		if said == (fakegpu.Condition{}) && !cmd.Flags().Changed("unit-repair") {
			return "", command.Usagef("nothing to set: specify --recovery-action, --memory-repair, --unit-repair or --fabric")
		}
		return "condition of GPU " + o.gpu + " set", m.UpdateCondition(o.gpu, func(c *fakegpu.Condition) {
			c.RecoveryAction = cmp.Or(said.RecoveryAction, c.RecoveryAction)
			c.MemoryRepair = cmp.Or(said.MemoryRepair, c.MemoryRepair)
			c.Fabric = cmp.Or(said.Fabric, c.Fabric)
			if cmd.Flags().Changed("unit-repair") {
				c.UnitRepairPending = unitRepair
			}
		})
	})
	flags := cmd.Flags()
	flags.StringVar(&said.RecoveryAction, "recovery-action", "", "What the NVIDIA driver asks for.")
	flags.StringVar(&said.MemoryRepair, "memory-repair", "", "Remapping of memory rows, or retirement of pages before Ampere: none, pending or failed.")
	flags.BoolVar(&unitRepair, "unit-repair", false, "A channel or a TPC waits for a reset to be repaired.")
	flags.StringVar(&said.Fabric, "fabric", "", "Registration with the NVSwitch fabric: complete, in-progress, not-started, failed or not-supported.")
	return cmd
}

func (o *fakeOptions) driverVersionCommand() *cobra.Command {
	return o.onMachine(&cobra.Command{
		Use:   "driver-version VERSION",
		Short: "Install another NVIDIA driver, or none",
		Long: `Installs another version of the driver: the libraries and nvidia-smi in the driver
root follow. "none" unloads the driver, which fails while processes use it, and takes all
partitions.`,
		Example: `apportion fake driver-version 570.124.06
apportion fake driver-version none`,
	}, func(m *fakegpu.Machine, args []string) (string, error) {
		return "driver " + args[0], m.SetDriverVersion(args[0])
	})
}

func (o *fakeOptions) symbolsCommand() *cobra.Command {
	change := func(cmd *cobra.Command, do func(*fakegpu.Machine, ...string) error) *cobra.Command {
		return o.onMachine(cmd, func(m *fakegpu.Machine, args []string) (string, error) {
			if err := do(m, args...); err != nil {
				return "", err
			}
			s, err := m.Summary()
			return "missing functions: " + display.OrDash(strings.Join(s.MissingSymbols, ", ")), err
		})
	}
	hide := change(&cobra.Command{
		Use:     "hide FUNCTION...",
		Short:   "Take functions out of the library",
		Example: "apportion fake symbols hide nvmlDeviceGetMigMode",
	}, (*fakegpu.Machine).HideSymbols)
	show := change(&cobra.Command{
		Use:     "show [FUNCTION...]",
		Short:   "Put functions back; all if none is named",
		Example: "apportion fake symbols show",
	}, (*fakegpu.Machine).ShowSymbols)
	cmd := &cobra.Command{
		Use:   "symbols",
		Short: "Hide functions of the NVML library, as if it were older",
		Example: `apportion fake symbols hide nvmlDeviceGetMigMode
apportion fake symbols show`,
	}
	cmd.AddCommand(hide, show)
	return cmd
}
