package nvidia

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	resourceapi "k8s.io/api/resource/v1"
)

// readVersion is NV0000_CTRL_CMD_SYSTEM_GET_BUILD_VERSION.
const readVersion command = 0x101

// facts returns all that the node publishes and says of itself. It leaves out a probation, which has its own rules.
func (n *node) facts() map[string]string {
	facts := map[string]string{}
	for _, d := range n.plugin.Devices() {
		d.Taints = slices.DeleteFunc(slices.Clone(d.Taints), func(t resourceapi.DeviceTaint) bool { return t.Value == "probation" })
		text, err := json.Marshal(d)
		noError(n.t, err)
		facts[d.Name] = string(text)
	}
	return facts
}

// awaitFacts waits for a minute at most until the node publishes what it did before, and reports no problem.
func (n *node) awaitFacts(want map[string]string) {
	n.t.Helper()
	began := time.Now()
	n.awaitNoObstacle("the slices and the status to return", func() string {
		now := n.facts()
		for _, name := range slices.Sorted(maps.Keys(want)) {
			if now[name] != want[name] {
				return fmt.Sprintf("%s was\n%s\nand is\n%s", name, want[name], now[name])
			}
		}
		if report, status := n.tryCLI("doctor", "--local"); status != 0 && !strings.Contains(report, "GPUOnProbation") {
			return report
		}
		return ""
	})
	if took := time.Since(began); took > time.Minute {
		n.t.Errorf("that took %s", took)
	}
}

// NVML repeats some failures until it is closed. This node has no claim, whose repair could reopen it.
func TestAnIdleNodeHealsAfterAnyFailedCallAtItsStart(t *testing.T) {
	overDouble(t, setup{gpus: 2 * sweepWidth, deadline: 20 * time.Minute}, func(t *testing.T, m *machine) {
		m.allowPartitions(0, 1, 2, 3)
		m.takeCalls()
		n := m.startPlugin("--poll-interval=1s")
		n.observe(3 * time.Second)
		healthy := n.facts()
		counts := m.takeCalls()
		maps.DeleteFunc(counts, func(c call, _ int) bool { return c.command == otherCall || c.pid != n.plugin.PID() })
		noError(t, n.plugin.Kill())

		// One command can read several facts, such as the MIG mode and then the brand, so its later calls fail too.
		for spared := range 4 {
			maps.DeleteFunc(counts, func(_ call, count int) bool { return count <= spared })
			for _, faults := range plan(slices.Collect(maps.Keys(counts)), rand.New(rand.NewPCG(1, 0)), true) {
				t.Logf("faults after %d calls: %v", spared, faults)
				for _, f := range faults {
					f.spared = spared
					m.inject(f)
				}
				n := m.startPlugin("--poll-interval=1s")
				m.repair()
				n.awaitFacts(healthy)
				noError(t, n.plugin.Kill())
			}
		}
	})
}

// One call fails once, as the plugin starts. NVML repeats that failure until it is closed.
func TestTheVersionCannotBeReadAtTheStart(t *testing.T) {
	overDouble(t, setup{gpus: 2, short: true}, func(t *testing.T, m *machine) {
		m.inject(fault{gpu: none, command: readVersion, status: 0x51, once: true})
		n := m.startPlugin()
		m.repair()

		n.awaitTaints("", "")
		n.unprepare(n.prepare(gpuName(0)))
		n.await("the attribute driverVersion", func() bool { return n.device(gpuName(1)).Attributes["driverVersion"].VersionValue != nil })
	})
}

// Before driver 550, the administrator turns the MIG mode on, and it must stay on.
func TestTheMIGModeStaysWhileTheVersionIsUnknown(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		if m.Branch >= 550 {
			t.Skip("this driver lists profiles without the mode")
		}
		m.allowPartitions(0)
		n := m.startPlugin()
		claim := n.prepare(partitionName(0, "1g-10gb", 0))

		m.inject(fault{gpu: none, command: readVersion, status: statusTimeout})
		noError(t, n.plugin.Restart(t.Context()))
		n.unprepare(claim)
		m.repair()

		if mode := strings.TrimSpace(m.smi("--query-gpu=mig.mode.current", "--format=csv,noheader")); mode != "Enabled" {
			t.Errorf("the MIG mode is %s", mode)
		}
		noError(t, n.plugin.Restart(t.Context()))
		n.observe(3 * time.Second)
		if _, offered := n.published(partitionName(0, "1g-10gb", 0)); !offered {
			t.Error("even after a restart, the GPU offers no partitions")
		}
	})
}
