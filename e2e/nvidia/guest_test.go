package nvidia

import (
	"os"
	"strings"
	"testing"
)

func TestAVGPUGuestOffersItsPartition(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		// The test first acts as the hypervisor.
		m.smi("-mig", "1")
		m.smi("mig", "-cgi", "0", "-C")
		noError(t, os.WriteFile("/run/double/guest", nil, 0o644))
		if listed := m.smi("mig", "-lgi"); !strings.Contains(listed, ":0 ") {
			t.Fatalf("the partition does not have an empty placement:\n%s", listed)
		}

		n := m.startPlugin()
		n.unprepare(n.prepare(partitionName(0, "3g-40gb", 0)))

		if _, whole := n.published(gpuName(0)); whole {
			t.Error("the whole GPU is offered beside its partition")
		}
		if listed := m.smi("mig", "-lci"); !strings.Contains(listed, "3g.40gb") {
			t.Errorf("the partition has ended with its claim:\n%s", listed)
		}
	})
}
