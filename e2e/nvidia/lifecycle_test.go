package nvidia

import (
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
)

// awaitUUID waits until a partition is published with a UUID, or with none because it does not exist.
func (n *node) awaitUUID(name, want string) {
	n.t.Helper()
	n.await("the UUID "+want+" of "+name, func() bool {
		device, published := n.published(name)
		got := device.Attributes["uuid"].StringValue
		return published && ((got == nil && want == "") || (got != nil && *got == want))
	})
}

// eventuallySMI repeats nvidia-smi until it succeeds, as an administrator does. A reading of our
// programs can block the removal of a partition for a moment.
func (n *node) eventuallySMI(args ...string) {
	n.t.Helper()
	n.await("nvidia-smi "+strings.Join(args, " "), func() bool { return n.smiCommand(args...).Run() == nil })
}

func TestPartitionsComeAndGo(t *testing.T) {
	overDouble(t, setup{gpus: 2, short: true}, func(t *testing.T, m *machine) {
		m.allowPartitions(0)
		n := m.startPlugin()
		n.startExporter()
		n.forbidTaint("health=", 0, 1)

		// Claims change GPU 0 from partitions to a whole GPU, and back.
		half := n.prepare(partitionName(0, "4g-40gb", 0))
		quarter := n.prepare(partitionName(0, "2g-20gb", 4))
		n.awaitMeasured(0, 1, 5)
		n.unprepare(half)
		n.awaitMeasured(0, 5)
		n.unprepare(quarter)
		whole := n.prepare(gpuName(0))
		n.checkContainerSees(whole, gpuUUID(0))
		n.awaitMeasured(0)
		n.unprepare(whole)
		m.allowPartitions(0)
		n.prepare(partitionName(0, "7g-80gb", 0))
		n.awaitMeasured(0, 0)

		// An administrator partitions GPU 1.
		static := partitionName(1, "3g-40gb", 4)
		m.smi("-i", "1", "-mig", "1")
		m.smi("mig", "-i", "1", "-cgi", "3g.40gb:4", "-C")
		n.awaitUUID(static, partitionUUID(1, 2))
		n.awaitMeasured(1, 2)
		claim := n.prepare(static)
		n.checkContainerSees(claim, gpuUUID(1), partitionUUID(1, 2))
		n.unprepare(claim)
		n.awaitPartitions(partitionUUID(0, 0), partitionUUID(1, 2))

		// The administrator destroys that partition, and also one that was created for a claim.
		onDemand := partitionName(1, "2g-20gb", 0)
		claim = n.prepare(onDemand)
		n.awaitMeasured(1, 2, 3)
		n.eventuallySMI("mig", "-i", "1", "-dci")
		n.eventuallySMI("mig", "-i", "1", "-dgi")
		n.awaitMeasured(1)
		n.awaitUUID(static, "")
		n.await("the taint of the destroyed partition", func() bool {
			return slices.ContainsFunc(n.device(onDemand).Taints, func(taint resourceapi.DeviceTaint) bool { return taint.Value == "destroyed" })
		})
		n.unprepare(claim)

		n.prepare(partitionName(1, "1g-10gb", 6))
		n.awaitMeasured(1, 13)
		n.awaitPartitions(partitionUUID(0, 0), partitionUUID(1, 13))
	})
}

func TestAGPUIsLostAndReturns(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		m.allowPartitions(0)
		n := m.startPlugin()
		n.startExporter()
		claim := n.prepare(gpuName(1))
		n.forbidTaint("health=", 0)

		m.lose(1)
		m.sendXid(1, 79)
		n.awaitTaints("", lost)
		n.awaitMetric(deviceUp, 1, none, 0)
		if n.scrape().has(memoryFree, 1, none) {
			t.Error("the lost GPU has memory figures")
		}
		n.unprepare(claim)
		if _, err := n.tryPrepare(n.device(gpuName(1))); err == nil {
			t.Error("a claim was prepared on the lost GPU")
		}
		n.prepare(partitionName(0, "3g-40gb", 4))
		n.awaitMeasured(0, 2)

		m.repair()
		n.awaitTaints("", "health=probation")
		n.awaitMetric(deviceUp, 1, none, 1)
		n.awaitTaints("", "")
		n.checkContainerSees(n.prepare(gpuName(1)), gpuUUID(1))
	})
}

// The other driver is an older one for trixie, which is the manual's way to undo an upgrade.
func TestTheDriverIsUpgraded(t *testing.T) {
	t.Parallel()
	for name, packagesFirst := range map[string]bool{"during a release": false, "packages first": true} {
		t.Run(name, func(t *testing.T) {
			overDouble(t, setup{gpus: 2, upgrade: true}, func(t *testing.T, m *machine) {
				m.allowPartitions(0)
				n := m.startPlugin()
				n.startExporter()
				partition := n.prepare(partitionName(0, "3g-40gb", 4))
				n.awaitOwner(0, 2, partition)
				n.forbidTaint(lost, 0, 1)

				if packagesFirst {
					m.installFiles(m.other)
					n.awaitDriverChanging()
					refused, err := n.tryPrepare(n.device(gpuName(1)))
					if err == nil {
						t.Error("a claim was prepared with libraries that do not match the module")
					}
					n.unprepare(refused)
				}
				n.deviceCommand("release")
				n.awaitDriverChanging()
				m.unloadModule()
				if !packagesFirst {
					m.installFiles(m.other)
				}
				m.loadModule(m.other)

				// A process cannot load a second version of NVML.
				n.mayRestart = true
				n.deviceCommand("release", "--back")
				n.awaitTaints("", "")
				n.awaitPartitions(partitionUUID(0, 2))
				m.runWorkload(0, 2, 700)
				n.awaitMetric(memoryUsed, 0, 2, 700)
				n.awaitOwner(0, 2, partition)

				if version := n.scrape()[series{memoryUsed, 0, 2}][0].labels["DCGM_FI_DRIVER_VERSION"]; version != m.other.Version {
					t.Errorf("the exporter reports the driver %q, want %s", version, m.other.Version)
				}
				if n.pluginRestarts != 1 || n.exporterRestarts != 1 {
					t.Errorf("the plugin restarted %d times and the exporter %d times, want once each", n.pluginRestarts, n.exporterRestarts)
				}
				n.checkContainerSees(partition, gpuUUID(0), partitionUUID(0, 2))
				n.checkContainerSees(n.prepare(gpuName(1)), gpuUUID(1))
			})
		})
	}
}
