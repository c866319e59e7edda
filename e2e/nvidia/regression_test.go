package nvidia

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	lost  = "health=lost"
	reset = "health=reset"
	// anyTaint is in every taint.
	anyTaint = "="
)

// NVML's profiling sample of a partition points into the initialization that took it.
func TestTheExporterSurvivesARelease(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name     string
		flags    []string
		readings int
		short    bool
	}{
		{name: "after several samples", readings: 2, short: true},
		{name: "after the first sample", flags: []string{"--collect-interval=20s"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			overDouble(t, setup{gpus: 2, short: test.short}, func(t *testing.T, m *machine) {
				m.allowPartitions(0)
				n := m.startPlugin()
				n.prepare(partitionName(0, "3g-40gb", 4))
				n.prepare(partitionName(0, "1g-10gb", 0))
				n.startExporter(test.flags...)
				n.awaitCall(0, subscribeProfiling, n.exporter.PID())
				n.awaitReadings(test.readings)

				n.deviceCommand("release")
				m.takeCalls()
				m.runWorkload(0, 2, 700)
				n.deviceCommand("release", "--back")

				n.awaitCall(0, subscribeProfiling, n.exporter.PID())
				n.awaitMetric(memoryUsed, 0, 2, 700)
				n.awaitReadings(2)
			})
		})
	}
}

// NVML answers a GPU's handle, UUID and PCI address from its cache, whatever becomes of the GPU.
func TestAGPUWhoseFirmwareTimesOutIsWithheldAndThenLost(t *testing.T) {
	t.Parallel()
	for name, commands := range map[string][]command{
		"all calls": {firmwareCalls},
		// The GPU can still be opened. These read the MIG mode, remapped rows, offlined pages, the two
		// needs for a reset, the links, the video engines, the PCIe counters and the room for partitions.
		"periodic queries": {readGPUInfo, 0x20801344, 0x20801322, 0x208001ab, 0x208001ae, 0x20803002, 0x20802087, 0x20801813, 0x20800181},
	} {
		t.Run(name, func(t *testing.T) {
			overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
				n := m.startPlugin()
				n.startExporter()
				n.awaitTaints("", "")
				n.forbidTaint("health=", 0)

				for _, c := range commands {
					m.inject(fault{gpu: 1, command: c, status: statusTimeout})
				}
				m.takeCalls()
				var first string
				n.await("GPU 1 to be withheld", func() bool {
					first = n.taints(1)
					return first != ""
				})
				if strings.Contains(first, lost) {
					t.Errorf("GPU 1 was on offer until it had the taints %q", first)
				}

				n.await("GPU 1 to be lost", func() bool { return strings.Contains(n.taints(1), lost) })
				calls := m.takeCalls()
				if tries := calls[call{n.plugin.PID(), 1, readGPUInfo}] + calls[call{n.plugin.PID(), 1, allocateDevice}]; tries < 3 {
					t.Errorf("GPU 1 is lost after %d attempts to read it, want at least 3", tries)
				}
				if _, err := n.tryPrepare(n.device(gpuName(1))); err == nil {
					t.Error("a claim was prepared on the lost GPU")
				}
				n.awaitMetric(deviceUp, 1, none, 0)
				n.awaitMetric(deviceUp, 0, none, 1)
				n.prepare(gpuName(0))
			})
		})
	}
}

func TestASilentGPUDoesNotMakeOtherMetricsStale(t *testing.T) {
	overDouble(t, setup{gpus: 3}, func(t *testing.T, m *machine) {
		m.allowPartitions(2)
		n := m.startPlugin()
		n.prepare(partitionName(2, "3g-40gb", 4))
		n.startExporter()

		m.silence(0, 6*time.Second)
		// The manual allows a delay of 20 seconds when a GPU begins to hang, and readings are 5 seconds
		// apart. The rest is for a busy machine.
		const longestDelay = 40 * time.Second
		start := time.Now()
		for mib := 100; time.Since(start) < 2*time.Minute; mib++ {
			changed := time.Now()
			for gpu, instance := range map[int]int{1: none, 2: 2} {
				m.endWorkloads(gpu)
				m.runWorkload(gpu, instance, mib)
			}
			n.awaitMetric(memoryUsed, 1, none, float64(mib))
			n.awaitMetric(memoryUsed, 2, 2, float64(mib))
			if delay := time.Since(changed); delay > longestDelay {
				t.Fatalf("the metrics of the other GPUs were %s behind", delay.Round(time.Second))
			}
		}
		n.awaitMetric(deviceUp, 0, none, 0)
	})
}

func TestAnXidIsHeardWhileThePackagesDifferFromTheModule(t *testing.T) {
	overDouble(t, setup{gpus: 2, upgrade: true}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		n.prepare(gpuName(1))
		n.startExporter()

		old := m.installFiles(m.other)
		n.awaitDriverChanging()
		n.awaitReadings(3)
		m.sendXid(1, 46)
		n.awaitMetric("DCGM_FI_DEV_XID_ERRORS", 1, none, 46)
		n.awaitMetric("DCGM_FI_DEV_XID_ERRORS", 0, none, 0)

		m.installFiles(old)
		n.awaitTaints("", reset)
	})
}

// NVML remembers a failure to open a GPU until its last shutdown.
func TestOneFailureToOpenAGPUIsForgotten(t *testing.T) {
	overDouble(t, setup{gpus: 2, short: true}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		n.startExporter()
		n.forbidTaint("health=", 0, 1)

		n.deviceCommand("release")
		n.awaitDriverChanging()
		m.inject(fault{gpu: 1, command: allocateDevice, status: statusTimeout, once: true})
		m.takeCalls()
		m.runWorkload(1, none, 900)
		n.deviceCommand("release", "--back")
		n.awaitCall(1, allocateDevice, n.plugin.PID(), n.exporter.PID())

		n.awaitMetric(memoryUsed, 1, none, 900)
		n.awaitMetric(deviceUp, 0, none, 1)
		n.awaitMetric(deviceUp, 1, none, 1)
		n.awaitTaints("", "")
		n.prepare(gpuName(1))
	})
}

// After a failed subscription, NVML keeps a reference to the partition, and cannot read it any more.
func TestAPartitionRecoversFromAProfilingFailure(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		m.allowPartitions(0)
		n := m.startPlugin()
		claim := n.prepare(partitionName(0, "3g-40gb", 4))
		m.inject(fault{gpu: 0, command: subscribeProfiling, status: statusTimeout})
		n.startExporter()
		n.awaitCall(0, subscribeProfiling, n.exporter.PID())
		n.awaitReadings(2)

		m.repair()
		m.runWorkload(0, 2, 700)
		n.awaitMetric(memoryFree, 0, 2, 40448-700)
		n.await("the activity of the partition", func() bool { return n.scrape().has(tensorActivity, 0, 2) })

		m.endWorkloads(0)
		n.unprepare(claim)
		n.awaitPartitions()
	})
}

// NVML's search by UUID queries each GPU while it holds a lock that all partitions need.
func TestAPartitionIsPreparedWhileAnotherGPUHangs(t *testing.T) {
	overDouble(t, setup{gpus: 4}, func(t *testing.T, m *machine) {
		m.allowPartitions(3)
		n := m.startPlugin()
		m.inject(fault{gpu: 0, command: everyCall, delay: untilRepaired})
		n.awaitTaints(notAnswering, "", "", "")

		n.forbidTaint(anyTaint, 1, 2, 3)
		n.prepare(partitionName(3, "1g-10gb", 0))
		// A call counts as hanging after 20 seconds.
		n.observe(50 * time.Second)

		m.repair()
		n.awaitTaints("", "", "", "")
	})
}

// whileExporterIsStopped makes changes that the exporter then sees all at once.
func (n *node) whileExporterIsStopped(change func()) {
	n.t.Helper()
	// During a reading, the exporter has references to the partitions, which block their removal.
	n.awaitReadings(2)
	noError(n.t, syscall.Kill(n.exporter.PID(), syscall.SIGSTOP))
	defer func() { noError(n.t, syscall.Kill(n.exporter.PID(), syscall.SIGCONT)) }()
	change()
}

// awaitMeasured waits until exactly these GPU instances of a GPU have memory figures.
func (n *node) awaitMeasured(gpu int, instances ...int) {
	n.t.Helper()
	n.await(fmt.Sprintf("memory figures for the instances %v of GPU %d", instances, gpu), func() bool {
		m := n.scrape()
		return m.has(deviceUp, gpu, none) && slices.Equal(m.instances(memoryFree, gpu), instances)
	})
}

// NVML numbers a new partition before it drops the old ones, so the index can exceed its own maximum.
func TestAPartitionThatReplacesTwoOfSevenIsMeasured(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		m.allowPartitions(0)
		n := m.startPlugin()
		n.startExporter()
		claims := n.fillWithPartitions(0)
		n.awaitMeasured(0, 7, 8, 9, 10, 11, 12, 13)

		n.whileExporterIsStopped(func() {
			n.unprepare(claims[0])
			n.unprepare(claims[1])
			n.prepare(partitionName(0, "2g-20gb", 0))
		})
		n.awaitMeasured(0, 3, 9, 10, 11, 12, 13)
	})
}

// An equal partition in the same place has the same IDs and the same UUID.
func TestAnEqualPartitionDoesNotInheritFigures(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		m.allowPartitions(0)
		n := m.startPlugin()
		n.startExporter()
		claim := n.prepare(partitionName(0, "3g-40gb", 4))
		m.runWorkload(0, 2, 700)
		n.awaitMetric(memoryUsed, 0, 2, 700)
		n.await("the activity of the partition", func() bool { return n.scrape().has(tensorActivity, 0, 2) })

		n.whileExporterIsStopped(func() {
			m.endWorkloads(0)
			n.unprepare(claim)
			n.awaitPartitions()
			claim = n.prepare(partitionName(0, "3g-40gb", 4))
			m.runWorkload(0, 2, 300)
			m.takeCalls()
		})

		samples := 0
		n.await("the activity of the new partition", func() bool {
			scraped := n.scrape()
			samples += m.takeCalls()[call{n.exporter.PID(), 0, subscribeProfiling}]
			for _, s := range scraped[series{memoryUsed, 0, 2}] {
				if s.labels["pod"] == claim.Name && s.value != 300 {
					t.Fatalf("the new partition is said to use %v MiB, want 300", s.value)
				}
			}
			return scraped.is(memoryUsed, 0, 2, 300) && scraped.has(tensorActivity, 0, 2)
		})
		// The activity is the difference between two samples.
		if samples < 2 {
			t.Errorf("the new partition has an activity after %d samples of it", samples)
		}
		n.awaitOwner(0, 2, claim)
	})
}

// The plugin does not look at the module during a release, so it cannot know of the reload.
func TestAnXidsTaintOutlastsAReloadUntilItIsCleared(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		n.awaitTaints("", "")
		n.awaitCall(1, allocateEvent, n.plugin.PID())
		m.sendXid(1, 140)
		n.awaitTaints("", reset)

		n.deviceCommand("release")
		m.unloadModule()
		n.observe(12 * time.Second)
		m.loadModule(m.driver)
		n.deviceCommand("release", "--back")
		n.awaitTaints("", reset)
		n.observe(22 * time.Second)
		if taints := n.taints(1); taints != reset {
			t.Fatalf("GPU 1 has the taints %q after the reload, want %q", taints, reset)
		}

		n.deviceCommand("clear", gpuUUID(1))
		n.awaitTaints("", "")
	})
}

// NVML cannot be initialized without a GPU, and each driver reports that with another error.
func TestTheInventoryIsReadWhenAllGPUsAreOnVFIO(t *testing.T) {
	overDouble(t, setup{gpus: 1, short: true}, func(t *testing.T, m *machine) {
		m.bindToVFIO(0)
		output := run(t, buildProgram(t, "apportion"), "inventory", "--passthrough", "--driver-root", m.Root)
		if !strings.Contains(output, "driver "+m.Version) {
			t.Errorf("the inventory lacks the driver's version:\n%s", output)
		}
	})
}
