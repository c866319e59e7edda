package gpu

import (
	"math"
	"strings"
	"testing"
	"time"
)

const (
	// readingInterval is the exporter's default. After two of them, its reading is all of a time under load.
	readingInterval = 5 * time.Second
	loadMS          = int(2*readingInterval/time.Millisecond) + 500

	utilizationMetric = "apportion_share_sm_utilization_ratio"
)

func (c *process) wantUtilization(what string, want float64) {
	c.t.Helper()
	const tolerance = 0.1
	got, err := c.metric(utilizationMetric)
	must(c.t, err)

	c.t.Logf("%s: the exporter has %.2f of the time, expected %.2f ± %.1f", what, got, want, tolerance)
	if math.Abs(got-want) > tolerance {
		c.t.Fail()
	}
}

// The part of the time by which a share is charged for energy is the part that its program has measured.
func testBill(t *testing.T, m *machine) {
	m.needIdleGPU(t)
	m.needMemory(t, 4096)
	n := m.startNode(t)
	light, _ := n.admit(t, share{mib: 2048}).startProbe(t)
	heavy, _ := n.admit(t, share{mib: 2048}).startProbe(t)
	light.nvmlMiB()

	alone := light.ask("compute 30 %d", loadMS)
	light.wantUtilization("a steady load", alone.Busy)
	heavy.wantUtilization("its idle neighbor", 0)

	// A program's clock includes its waits for the neighbor, so its time follows from its kernels.
	timeOf := func(a answer) float64 { return alone.Busy * float64(a.Done) / float64(alone.Done) }
	heavy.tell("compute 100 %d", loadMS)
	light.wantUtilization("a light load beside a heavy one", timeOf(light.ask("compute 30 %d", loadMS)))
	heavy.wantUtilization("the heavy one", timeOf(heavy.answer()))

	// Each reading has one second of these, wherever it begins.
	bursts := time.NewTicker(readingInterval)
	defer bursts.Stop()
	for range 2 {
		light.ask("compute 100 1000")
		<-bursts.C
	}
	light.wantUtilization("one second of every five", 0.2)
}

// reportLatency times a server alone, and beside a neighbor that is always busy.
func reportLatency(t *testing.T, server, neighbor *process) {
	t.Helper()
	alone := server.ask("serve 1500")
	neighbor.tell("compute 100 2000")
	beside := server.ask("serve 1500")
	if neighbor.answer().Multiprocessors == 0 {
		t.Error("the neighbor's kernels have no result")
	}
	t.Logf("a request takes %.2f ms alone and %.2f ms beside a busy neighbor; the slowest took %.2f and %.2f ms", alone.MedianMS, beside.MedianMS, alone.WorstMS, beside.WorstMS)
}

// The manual promises nothing of what a neighbor costs with time slices.
func testNeighbor(t *testing.T, m *machine) {
	m.needIdleGPU(t)
	m.needMemory(t, 4096)
	n := m.startNode(t)
	server, _ := n.admit(t, share{mib: 2048}).startProbe(t)
	neighbor, _ := n.admit(t, share{mib: 2048}).startProbe(t)
	reportLatency(t, server, neighbor)
}

// Two clients of MPS start with a /dev/shm of their own, and have their memory limits. Their kernels run on
// their percentage of the multiprocessors, or on up to 8 fewer, as docs/guides/check.md allows.
func testMPS(t *testing.T, m *machine) {
	if major, _, _ := strings.Cut(m.GPU.CUDAComputeCapability.Semver, "."); major == "5" || major == "6" {
		t.Skip("MPS limits no compute before Volta")
	}
	n := m.startNodeWithLimits(t)
	// The probe runs without MPS until the daemons' supervisor does.
	var all int
	t.Run("without MPS", func(t *testing.T) {
		m.needKernels(t)
		probe, _ := n.admit(t, share{mib: 2048}).startProbe(t)
		whole := probe.ask("compute 100 1000")
		all = whole.Multiprocessors
		t.Logf("%d kernels in a second, on %d multiprocessors", whole.Done, all)
	})

	n.startMPS(t)
	small, _ := n.admit(t, share{mib: 2048, computePercent: 25}).startProbe(t)
	large, _ := n.admit(t, share{mib: 2048, computePercent: 75}).startProbe(t)
	if full := small.ask("allocate %d 12", blockMiB); full.Code != outOfMemory || full.Done < 4 || full.Done >= 8 {
		t.Errorf("a client with 2Gi got %d blocks of %d MiB, and the code %d", full.Done, blockMiB, full.Code)
	}
	small.ask("free")

	m.needKernels(t)
	for _, client := range []*process{small, large} {
		got := client.ask("compute 100 1000")
		most := all * client.computePercent / 100
		t.Logf("with %d%%: %d kernels in a second, on %d multiprocessors, expected %d to %d", client.computePercent, got.Done, got.Multiprocessors, most-8, most)
		if got.Multiprocessors > most || got.Multiprocessors < most-8 {
			t.Fail()
		}
	}
	reportLatency(t, small, large)

	// The manual promises that both are charged, but not in which ratio.
	small.tell("compute 100 %d", loadMS)
	t.Logf("together: %d and %d kernels in %d ms", large.ask("compute 100 %d", loadMS).Done, small.answer().Done, loadMS)
	for _, client := range []*process{small, large} {
		joules, err := client.metric("apportion_energy_joules_total")
		t.Logf("the client with %d%% is charged %.0f J", client.computePercent, joules)
		if err != nil || joules == 0 {
			t.Errorf("a busy client is charged no energy: %v", err)
		}
	}
}
