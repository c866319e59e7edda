package nvidia

import (
	"strings"
	"testing"
)

func TestAnMPSPodCannotReadAnothersSharedMemory(t *testing.T) {
	overDouble(t, setup{gpus: 1, mps: true}, func(t *testing.T, m *machine) {
		n := m.startPluginWithMPS()
		first := n.admit(gpuName(0), quarterOfCompute)
		before := n.admit(gpuName(0), quarterOfCompute)
		program := quarterOf(0).program(rootUser)
		program.hold = true
		program.setVariables = "echo private-batch > /dev/shm/batch;"
		quarterOf(0).check(t, first.start(program).report())

		read := func(p *pod) string {
			return p.container(cudaProgram{}).output(t, "sh", "-c", "cat /dev/shm/batch /dev/shm/*/*/batch")
		}
		if !strings.Contains(read(first), "private-batch") {
			t.Error("the containers of one claim do not share their files")
		}

		// One pod was prepared before the server started, and one after.
		for _, other := range []*pod{before, n.admit(gpuName(0), quarterOfCompute)} {
			other.sees(rootUser, quarterOf(0))
			if got := read(other); strings.Contains(got, "private-batch") {
				t.Errorf("another pod reads the first pod's file: %q", got)
			}
		}
	})
}
