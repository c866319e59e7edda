package nvidia

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// seedVariable chooses which controls fail together, in which order, and with which status.
const seedVariable = "E2E_SEED"

// sweepWidth controls fail at a time. Control i fails on GPU i, which has a partition, and on GPU
// i+sweepWidth, which is whole.
const sweepWidth = 4

// sweepStatuses say nothing about the GPU: a timeout, no memory, an invalid state, and a generic error.
var sweepStatuses = []status{statusTimeout, 0x51, 0x40, 0xffff}

// excuses are the faults that NVML remembers, and the metrics that they cost.
var excuses = []struct {
	commands []command
	metrics  *regexp.Regexp
	// untilOpened is false if NVML remembers the fault for as long as the process lives.
	untilOpened bool
}{
	// Without its shared page, NVML uses unpublished controls, which the double cannot answer.
	{[]command{allocateSharedPage, readAddressSpace}, regexp.MustCompile(`_(GPU_UTIL|GPU_TEMP|POWER_USAGE)$`), false},
	// Each sample of profiling fails if NVML could not read whether the machine has confidential computing.
	{[]command{allocateConfidential, readConfidential}, regexp.MustCompile(`_PROF_`), true},
}

// activity is what the programs do while controls fail. It calls begin to start the faults.
type activity func(s *sweep, begin func())

func whileReading(_ *sweep, begin func()) { begin() }

func whileOpening(s *sweep, begin func()) {
	s.deviceCommand("release")
	s.beforeOpening = len(s.injected)
	begin()
	s.deviceCommand("release", "--back")
}

// A call of the kubelet may fail here. [sweep.awaitRecovery] repeats it, as the kubelet does.
func whilePartitioning(s *sweep, begin func()) {
	// The scheduler chooses first, because a fault may rightly withdraw a GPU's partitions.
	var devices []resourceapi.Device
	for gpu := sweepWidth; gpu < s.gpus; gpu++ {
		devices = append(devices, s.device(partitionName(gpu, "1g-10gb", 0)))
	}

	begin()
	for _, device := range devices {
		claim, err := s.tryPrepare(device)
		if err != nil {
			s.t.Logf("prepare: %v", err)
		}
		s.unfinished = append(s.unfinished, claim)
	}
	s.tryUnprepare()
}

type sweep struct {
	*node
	// healthy are the metrics that are not 0 without a fault.
	healthy []series
	// healthyFacts are what must return after each round; nil if the faults last.
	healthyFacts map[string]string
	// partitions are the UUIDs of those that claims hold all the time.
	partitions []string
	// unfinished are the claims that are not unprepared yet.
	unfinished []*resourceapi.ResourceClaim
	// injected are all faults so far. beforeOpening of them had ended when NVML was last opened.
	injected      []fault
	beforeOpening int
}

// mayBeAbsent says whether a metric need not return when the faults have ended.
func (s *sweep) mayBeAbsent(key series) bool {
	// The exporter pauses for minutes after two failed samples of a partition, which use many commands.
	if key.instance != none && strings.Contains(key.name, "_PROF_") {
		return true
	}

	for _, excuse := range excuses {
		remembered := s.injected
		if excuse.untilOpened {
			remembered = s.injected[s.beforeOpening:]
		}
		for _, f := range remembered {
			if (f.gpu == none || f.gpu == key.gpu) && slices.Contains(excuse.commands, f.command) && excuse.metrics.MatchString(key.name) {
				return true
			}
		}
	}
	return false
}

func TestEachControlFails(t *testing.T) {
	t.Parallel()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv(seedVariable), "1"), 10, 64)
	noError(t, err)

	for _, test := range []struct {
		name     string
		activity activity
		// idle leaves the whole GPUs without workloads, so that they can be partitioned.
		idle bool
	}{
		{"opening", whileOpening, false}, {"partitioning", whilePartitioning, true}, {"reading", whileReading, false},
	} {
		for duration, once := range map[string]bool{"once": true, "for good": false} {
			t.Run(duration+" while "+test.name, func(t *testing.T) {
				overDouble(t, setup{gpus: 2 * sweepWidth, deadline: 30 * time.Minute}, func(t *testing.T, m *machine) {
					t.Logf("%s=%d", seedVariable, seed)
					s := startSweep(m, test.idle)
					if once {
						s.forbidTaint("health=", 0, 1, 2, 3, 4, 5, 6, 7)
						s.healthyFacts = s.facts()
					}

					first := s.callsOf(test.activity)
					second := s.callsOf(test.activity)
					rounds := plan(slices.Concat(first, second), rand.New(rand.NewPCG(seed, 0)), once)
					s.run(test.activity, rounds, commandsOf(first).Intersection(commandsOf(second)))
				})
			})
		}
	}
}

func startSweep(m *machine, idle bool) *sweep {
	m.allowPartitions(0, 1, 2, 3)
	if idle {
		m.allowPartitions(4, 5, 6, 7)
	}
	// The short intervals only save time.
	s := &sweep{node: m.startPlugin("--poll-interval=1s")}
	for gpu := range sweepWidth {
		s.prepare(partitionName(gpu, "3g-40gb", 4))
		s.partitions = append(s.partitions, partitionUUID(gpu, 2))
		m.runWorkload(gpu, 2, 700)
		if !idle {
			m.runWorkload(gpu+sweepWidth, none, 900)
		}
	}
	s.startExporter("--collect-interval=1s")
	s.awaitReadings(3)

	for key, samples := range s.scrape() {
		// An idle GPU loses some metrics with its change to MIG mode.
		if strings.HasPrefix(key.name, "DCGM_") && samples[0].value != 0 && (!idle || key.gpu < sweepWidth) {
			s.healthy = append(s.healthy, key)
		}
	}
	if !slices.Contains(s.healthy, series{memoryUsed, 0, 2}) {
		m.t.Fatalf("the healthy node has only the metrics %v", s.healthy)
	}
	s.invariants = append(s.invariants, s.checkNoFalseZero)
	return s
}

func (s *sweep) checkNoFalseZero() {
	scraped := s.scrape()
	for _, key := range s.healthy {
		if scraped.is(key.name, key.gpu, key.instance, 0) {
			s.t.Fatalf("%+v is 0, but should have its value or be absent", key)
		}
	}
}

// callsOf returns the calls that the programs make during an activity without faults.
func (s *sweep) callsOf(do activity) []call {
	do(s, func() { s.takeCalls() })
	s.awaitReadings(3)
	s.awaitRecovery()

	return slices.DeleteFunc(slices.Collect(maps.Keys(s.takeCalls())), func(c call) bool {
		return c.command == otherCall || (c.pid != s.plugin.PID() && c.pid != s.exporter.PID())
	})
}

func commandsOf(calls []call) sets.Set[command] {
	commands := sets.New[command]()
	for _, c := range calls {
		commands.Insert(c.command)
	}
	return commands
}

// plan returns rounds of faults, in which each of the calls' commands fails. A command that is
// about no GPU affects all, so it has a round of its own.
func plan(calls []call, random *rand.Rand, once bool) (rounds [][]fault) {
	ofGPU := map[command]bool{}
	for _, c := range calls {
		ofGPU[c.command] = c.gpu != none
	}
	commands := slices.Sorted(maps.Keys(ofGPU))
	random.Shuffle(len(commands), func(i, j int) { commands[i], commands[j] = commands[j], commands[i] })

	var together []fault
	for _, c := range commands {
		f := fault{gpu: none, command: c, status: sweepStatuses[random.IntN(len(sweepStatuses))], once: once}
		if !ofGPU[c] {
			rounds = append(rounds, []fault{f})
			continue
		}
		for _, offset := range []int{0, sweepWidth} {
			f.gpu = len(together)/2%sweepWidth + offset
			together = append(together, f)
		}
	}
	return slices.AppendSeq(rounds, slices.Chunk(together, 2*sweepWidth))
}

// run tries all rounds. The programs must meet the faults of the commands that they use regularly.
// Afterwards no GPU may have a taint, and partitions must still be prepared.
func (s *sweep) run(do activity, rounds [][]fault, regular sets.Set[command]) {
	met := sets.New[command]()
	for _, faults := range rounds {
		calls := s.try(do, faults)
		for _, f := range faults {
			if calls[call{s.plugin.PID(), f.gpu, f.command}]+calls[call{s.exporter.PID(), f.gpu, f.command}] > 0 {
				met.Insert(f.command)
			}
		}
	}

	// A few calls are not made in their round, because another fault came first or the machine was busy.
	mostMissed := len(regular) * 15 / 100
	missed := sets.List(regular.Difference(met))
	s.t.Logf("the programs met the faults of %d commands, and not of %v", len(met), missed)
	if len(missed) > mostMissed {
		s.t.Errorf("want at most %d faults that were not met", mostMissed)
	}

	s.awaitTaints(make([]string, s.gpus)...)
	for gpu := range sweepWidth {
		s.prepare(partitionName(gpu, "1g-10gb", 0))
		s.awaitMeasured(gpu, 2, 7)
	}
}

// try runs one round, and returns the calls that were made during its faults. The programs must not
// end or spin, and must recover when the faults end.
func (s *sweep) try(do activity, faults []fault) map[call]int {
	s.t.Logf("faults: %v", faults)
	do(s, func() {
		s.takeCalls()
		for _, f := range faults {
			s.inject(f)
		}
		s.injected = append(s.injected, faults...)
	})

	before := s.processorTime()
	const length = 3 * time.Second
	start := time.Now()
	s.observe(length)
	if used := s.processorTime() - before; used > time.Since(start)/2 {
		s.t.Errorf("the programs used %s of processor time in %s", used, length)
	}

	calls := s.takeCalls()
	s.repair()
	s.awaitRecovery()
	if s.healthyFacts != nil {
		s.awaitFacts(s.healthyFacts)
	}
	return calls
}

// processorTime is what both programs have used.
func (s *sweep) processorTime() time.Duration {
	return s.processorTimeOf(s.plugin.PID()) + s.processorTimeOf(s.exporter.PID())
}

// tryUnprepare keeps the claims whose call fails.
func (s *sweep) tryUnprepare() {
	s.unfinished = slices.DeleteFunc(s.unfinished, func(claim *resourceapi.ResourceClaim) bool {
		ctx, cancel := context.WithTimeout(s.t.Context(), kubeletTimeout)
		defer cancel()
		if err := s.plugin.Unprepare(ctx, claim); err != nil {
			s.t.Logf("unprepare: %v", err)
			return false
		}
		s.plugin.Delete(claim)
		return true
	})
}

// awaitRecovery does not wait for the end of a probation, which takes a minute.
func (s *sweep) awaitRecovery() {
	s.t.Helper()
	s.awaitNoObstacle("the node to recover", func() string {
		s.tryUnprepare()
		if len(s.unfinished) > 0 {
			return "a claim is not unprepared"
		}
		scraped := s.scrape()
		for _, key := range s.healthy {
			if len(scraped[key]) == 0 && !s.mayBeAbsent(key) {
				return fmt.Sprintf("%+v is absent", key)
			}
		}
		for gpu, taints := range s.allTaints() {
			if taints != "" && taints != "health=probation" {
				return fmt.Sprintf("GPU %d is tainted", gpu)
			}
		}
		return ""
	})
	s.awaitPartitions(s.partitions...)
}
