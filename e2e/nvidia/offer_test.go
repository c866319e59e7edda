package nvidia

import (
	"os/exec"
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
		n.admit(gpuName(1), amounts{"memory": "8Gi"}).sees(rootUser, wholeGPU(1))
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

		m.sendXid(0, 140)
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

		// A reading of the plugin may fall into a Prepare, so the lowest of three counts is taken.
		var fewest [7]int
		for round := range 3 {
			var claims []*resourceapi.ResourceClaim
			for slice := range fewest {
				device := n.device(partitionName(0, "1g-10gb", slice))
				n.observe(time.Second)
				m.takeCalls()
				claims = append(claims, n.prepare(device.Name))

				ioctls := 0
				for _, count := range m.takeCalls() {
					ioctls += count
				}
				if round == 0 || ioctls < fewest[slice] {
					fewest[slice] = ioctls
				}
			}
			for _, claim := range claims {
				n.unprepare(claim)
			}
		}

		total := 0
		for _, ioctls := range fewest {
			total += ioctls
		}
		t.Logf("The ioctls for the first to the seventh partition, on driver %s: %v", m.Version, fewest)
		if mean := total / len(fewest); mean > 500 {
			t.Errorf("a Prepare makes %d ioctls on average, want at most 500", mean)
		}
	})
}
