package nvidia

import (
	"testing"
	"time"

	resourceapi "k8s.io/api/resource/v1"
)

// fillWithPartitions prepares claims for the seven smallest partitions of a GPU.
func (n *node) fillWithPartitions(gpu int) (claims []*resourceapi.ResourceClaim) {
	n.t.Helper()
	for slice := range 7 {
		claims = append(claims, n.prepare(partitionName(gpu, "1g-10gb", slice)))
	}
	return claims
}

// "make bench-ioctls" prints what this test logs. Many ioctls take a lock that all GPUs share.
func TestAnIdleNodeMakesFewIoctls(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name        string
		partitioned bool
		// The limits allow for a minute that happens to have one reading more.
		mostBefore550, most int
	}{
		{name: "8 whole GPUs", mostBefore550: 5_800, most: 4_500},
		{name: "56 partitions", partitioned: true, mostBefore550: 29_000, most: 29_000},
	} {
		t.Run(test.name, func(t *testing.T) {
			overDouble(t, setup{gpus: 8}, func(t *testing.T, m *machine) {
				if test.partitioned {
					m.allowPartitions(0, 1, 2, 3, 4, 5, 6, 7)
				}
				n := m.startPlugin()
				for gpu := range m.gpus {
					if test.partitioned {
						n.fillWithPartitions(gpu)
					}
				}
				n.startExporter()
				n.awaitReadings(4)
				if test.partitioned {
					n.awaitMeasured(7, 7, 8, 9, 10, 11, 12, 13)
				}

				m.takeCalls()
				n.observe(time.Minute)
				byProcess := map[int]int{}
				for c, count := range m.takeCalls() {
					byProcess[c.pid] += count
				}

				plugin := byProcess[n.plugin.PID()]
				exporter := byProcess[n.exporter.PID()]
				t.Logf("ioctls in an idle minute with %s on driver %s: plugin %d, exporter %d, both %d", test.name, m.Version, plugin, exporter, plugin+exporter)

				most := test.most
				if m.Branch < 550 {
					most = test.mostBefore550
				}
				if plugin == 0 || exporter == 0 || plugin+exporter > most {
					t.Errorf("want some ioctls of each program, and at most %d of both", most)
				}
			})
		})
	}
}
