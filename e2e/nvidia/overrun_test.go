package nvidia

import (
	"testing"
	"time"
)

// A server takes 90% of the whole GPU, as vLLM does by default, although its share is 19Gi.
func TestAPodWithinItsShareGetsItsMemory(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		greedy := n.admitDeclining(gpuName(0), amounts{"memory": "19Gi"})
		server := greedy.start(cudaProgram{allocateMiB: []int{72000}, hold: true})
		server.report()
		n.await("the overrun's Event", func() bool { return greedy.hasEvent("MemoryOverrun") })
		n.observe(4 * time.Second)
		if isClosed(server.ended) {
			t.Fatal("the server was ended although it was alone on the GPU")
		}

		modest := n.admit(gpuName(0), amounts{"memory": "19Gi"})
		n.await("the kill and its Event", func() bool { return isClosed(server.ended) && greedy.hasEvent("OverrunKilled") })
		if err := modest.run(cudaProgram{allocateMiB: []int{15000}}).Allocations[0].Error; err != nil {
			t.Errorf("15000 MiB in a share of 19Gi: %v", err)
		}
	})
}
