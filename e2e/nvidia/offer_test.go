package nvidia

import (
	"maps"
	"math"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	resourceapi "k8s.io/api/resource/v1"
)

// tryCLI returns the output and the exit status of a command for the node.
func (n *node) tryCLI(args ...string) (string, int) {
	cmd := exec.CommandContext(n.t.Context(), buildProgram(n.t, "apportion"), append(args, "--kubelet-plugins-directory-path="+n.plugin.PluginsDir())...)
	output, _ := cmd.CombinedOutput() // The status tells of a failure.
	return string(output), cmd.ProcessState.ExitCode()
}

func TestADrainedGPUIsWithheldAndKeepsItsPods(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		running := n.admit(gpuName(1), amounts{"memory": "8Gi"}).start(cudaProgram{hold: true})
		running.report()
		n.forbidTaint("health", 0, 1)

		m.smi("drain", "-p", "0000:28:00.0", "-m", "1")
		n.awaitTaints("", "not-ready=GPUDrained")
		n.observe(45 * time.Second) // A GPU whose calls fail would be lost by now.
		if report, status := n.tryCLI("doctor", "--local"); status != 3 || !strings.Contains(report, "nvidia-smi drain -p 0000:28:00.0 -m 0") {
			t.Errorf("doctor exits with %d:\n%s", status, report)
		}

		m.smi("drain", "-p", "0000:28:00.0", "-m", "0")
		n.awaitTaints("", "")
		n.admit(gpuName(1), amounts{"memory": "8Gi"}).sees(rootUser, wholeGPU(1).inShare(8192))
		running.end(syscall.SIGTERM)
	})
}

func TestAReleaseDuringAHangLeavesTheOtherGPUsHeard(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		n.awaitCall(1, allocateEvent, n.plugin.PID())
		m.inject(fault{gpu: 1, command: firmwareCalls, delay: untilRepaired})
		n.awaitTaints("", "not-ready=NVMLNotAnswering")

		m.takeCalls()
		if output, status := n.tryCLI("device", "release"); status == 0 {
			t.Fatalf("the release has succeeded during the hang: %s", output)
		}
		n.awaitCall(0, allocateEvent, n.plugin.PID())
		n.awaitTaints("", "not-ready=NVMLNotAnswering")
		n.observe(time.Second) // The registration has several calls.

		m.sendXid(0, 46)
		n.awaitTaints("health=reset", "not-ready=NVMLNotAnswering")
	})
}

func TestAnUnreadMIGModeDoesNotOfferAPartitionedGPUWhole(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		m.smi("-i", "0", "-mig", "1")
		m.smi("mig", "-i", "0", "-cgi", "3g.40gb:4", "-C")
		n := m.startPlugin()
		partition := partitionName(0, "3g-40gb", 4)
		n.invariants = append(n.invariants, func() {
			if n.taints(0) == "" {
				t.Fatal("the whole GPU is on offer")
			}
		})

		m.inject(fault{gpu: 0, command: readGPUInfo, status: statusTimeout})
		n.await("the partition's taint", func() bool { return len(n.device(partition).Taints) > 0 })
		m.repair()
		n.await("the partition's return", func() bool { return len(n.device(partition).Taints) == 0 })
	})
}

func TestAPartitionsPrepareMakesFewIoctls(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		m.allowPartitions(0)
		n := m.startPlugin()
		small := func(slices ...int) (names []string) {
			for _, slice := range slices {
				names = append(names, partitionName(0, "1g-10gb", slice))
			}
			return names
		}

		held := map[string]*resourceapi.ResourceClaim{}
		end := func(names []string) {
			for _, name := range names {
				if claim := held[name]; claim != nil {
					n.unprepare(claim)
					delete(held, name)
				}
			}
		}
		// A reading of the plugin may fall into a Prepare, so the lowest of three counts is taken.
		measure := func(row string, names []string, before func()) {
			fewest := slices.Repeat([]int{math.MaxInt}, len(names))
			for range 3 {
				end(names)
				before()
				for i, name := range names {
					n.device(name)
					n.observe(time.Second)
					m.takeCalls()
					held[name] = n.prepare(name)
					fewest[i] = min(fewest[i], sum(slices.Collect(maps.Values(m.takeCalls()))))
				}
			}

			mean := sum(fewest) / len(fewest)
			t.Logf("driver %s, %s: %d ioctls on average, of %v", m.Version, row, mean, fewest)
			if mean >= 270 {
				t.Errorf("%s: want fewer than 270", row)
			}
		}

		measure("seven in a row", small(0, 1, 2, 3, 4, 5, 6), func() {})
		measure("backwards", small(6, 5, 4, 3, 2, 1, 0), func() {})
		measure("one replaced on a full GPU", small(3), func() {})
		end(small(0, 1, 2, 3, 4, 5, 6))
		mixed := append(small(2, 3), partitionName(0, "3g-40gb", 4), partitionName(0, "2g-20gb", 0))
		measure("mixed profiles", mixed, func() {})
		measure("after a restart", mixed[1:], n.restartPlugin)
	})
}

func sum(counts []int) (total int) {
	for _, count := range counts {
		total += count
	}
	return total
}
