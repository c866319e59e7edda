package nvidia

import (
	"os"
	"strings"
	"testing"
	"time"
)

const notAnswering = "not-ready=NVMLNotAnswering"

// pluginLogged counts a text in the plugin's log, which misses no state that lasts only a moment.
func (n *node) pluginLogged(text string) int {
	n.t.Helper()
	log, err := os.ReadFile(n.plugin.LogPath())
	noError(n.t, err)
	return strings.Count(string(log), text)
}

// restartPlugin gives a fault the plugin's first opening of NVML.
func (n *node) restartPlugin() {
	n.t.Helper()
	noError(n.t, n.plugin.Restart(n.t.Context()))
}

func TestAFailureThatNVMLOnlyRemembersLosesNoGPU(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		n.prepare(gpuName(0))

		// The firmware fails at two polls, or at a poll and a reopening.
		m.silence(0, 0)
		n.awaitTaints(notAnswering, "")
		n.observe(12 * time.Second)
		m.repair()
		n.awaitTaints("", "")

		// One call fails at a start, and the other GPU's hang then keeps NVML open.
		m.inject(fault{gpu: 0, command: allocateDevice, status: statusTimeout, once: true})
		m.inject(fault{gpu: 1, command: readGPUInfo, delay: untilRepaired})
		n.restartPlugin()
		n.awaitTaints(notAnswering, notAnswering)
		n.observe(45 * time.Second)
		m.repair()
		n.awaitTaints("", "")

		if losses := n.pluginLogged(`to="Lost"`); losses > 0 {
			t.Errorf("a GPU was lost %d times", losses)
		}
	})
}

func TestAnXidIsHeardWhileAReopeningWaitsForAnotherGPU(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		m.inject(fault{gpu: 0, command: allocateDevice, status: statusTimeout, delay: 6 * time.Second})
		n.restartPlugin()
		n.awaitTaints(notAnswering, "")

		m.takeCalls()
		n.awaitCall(0, allocateDevice, n.plugin.PID())
		m.sendXid(1, 46)
		n.await("the taint of the Xid", func() bool { return n.taints(1) == reset })
	})
}

func TestSilenceDoesNotEndTheTaintOfAnXid(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		n.awaitCall(0, allocateEvent, n.plugin.PID())
		m.sendXid(0, 140)
		n.awaitTaints(reset, "")

		m.silence(0, 0)
		n.awaitTaints(lost, "")
		m.repair()
		n.await("the GPU's answer", func() bool { return n.taints(0) != lost })
		if got := n.taints(0); got != reset {
			t.Errorf("nobody has reset the GPU, but it has the taints %q", got)
		}
	})
}

func TestAGPUWithAFailedCleanupStaysWithheldAfterARestart(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		m.allowPartitions(0)
		n := m.startPlugin()
		claim := n.prepare(partitionName(0, "3g-40gb", 4))
		m.runWorkload(0, 2, 700)
		n.deviceCommand("release")
		n.unprepare(claim)
		n.deviceCommand("release", "--back")

		const stuck = "not-ready=CleanupFailed"
		n.awaitTaints(stuck, "")
		n.restartPlugin()
		n.invariants = append(n.invariants, func() {
			if got := n.taints(0); got == "" {
				t.Fatal("the GPU is on offer, although its partition is stuck")
			}
		})
		n.observe(25 * time.Second)

		n.invariants = nil
		m.endWorkloads(0)
		n.awaitTaints("", "")
	})
}

func TestAGPUWhoseMIGModeCannotBeReadIsWithheldOrPreparesClaims(t *testing.T) {
	overDouble(t, setup{gpus: len(sweepStatuses)}, func(t *testing.T, m *machine) {
		m.allowPartitions(0, 1, 2, 3)
		n := m.startPlugin("--poll-interval=1s")
		for gpu, status := range sweepStatuses {
			n.device(partitionName(gpu, "1g-10gb", 0))
			m.inject(fault{gpu: gpu, command: readGPUInfo, status: status})
		}

		for gpu, status := range sweepStatuses {
			n.await("the fault to be noticed", func() bool {
				_, offered := n.published(partitionName(gpu, "1g-10gb", 0))
				return !offered || n.taints(gpu) != ""
			})

			taints := n.taints(gpu)
			t.Logf("with the status %#x, the whole GPU has the taints %q", status, taints)
			if taints == "" {
				n.prepare(gpuName(gpu))
			}
		}
	})
}
