package health

import (
	"testing"
	"time"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/kernellog"
)

// loggedGPU is a GPU whose NVIDIA driver asks for no recovery, and its record.
type loggedGPU struct {
	t      *testing.T
	facts  Facts
	record Record
}

// newLoggedGPU has been read once, with an empty log.
func newLoggedGPU(t *testing.T) *loggedGPU {
	t.Helper()
	g := &loggedGPU{t: t, facts: Facts{
		GPU:           &inventory.GPU{UUID: "GPU-1", PCIBusID: "0000:18:00.0", Condition: inventory.Condition{RecoveryAction: new(inventory.RecoveryNone)}},
		DriverVersion: "580.95.05", log: kernellog.Log{Readable: true}, Setting: Setting{BootID: "boot-1"},
	}}
	g.want(None)
	return g
}

// write adds a line, and returns it for changes.
func (g *loggedGPU) write(code int) *kernellog.XID {
	log := &g.facts.log
	log.XIDs = append(log.XIDs, kernellog.XID{Line: log.Next, Slot: "0000:18:00", Code: code, GPUInstance: kernellog.WholeGPU})
	log.Next++
	return &log.XIDs[len(log.XIDs)-1]
}

// want makes a reading in a new process, which has only what was worth saving.
func (g *loggedGPU) want(action Action, instances ...int) {
	g.t.Helper()
	next := Step(g.record, g.facts, start)
	if got := next.Status(instances...); got.Action != action {
		g.t.Fatalf("the GPU needs %q, want %q: %s", got.Action, action, got)
	}
	if !next.Differs(g.record) {
		return
	}

	data, err := Encode(next)
	if err == nil {
		g.record, err = Decode(data)
	}
	if err != nil {
		g.t.Fatal(err)
	}
}

func TestWhichLoggedErrorsCount(t *testing.T) {
	// The catalog links 95 and 119 to the driver's word, and neither 140 nor 151. 31 is a program's, and 54 needs no repair.
	for code, want := range map[int]Action{140: Reset, 151: Reboot, 142: Replace, 95: RestartApp, 119: RestartApp, 31: None, 54: None, 999: None} {
		g := newLoggedGPU(t)
		g.write(code)
		g.want(want)
	}

	g := newLoggedGPU(t)
	g.write(140).Slot = "0000:19:00"
	g.write(46)
	g.facts.IgnoreXIDs = []int{46}
	g.want(None)
}

func TestALoggedErrorCountsOnce(t *testing.T) {
	g := newLoggedGPU(t)
	g.write(140)
	g.want(Reset)
	g.record = g.record.Clear()
	g.want(None)

	g.write(140)
	g.want(Reset)
}

func TestARestartEndsNoErrorThatCameAfterIt(t *testing.T) {
	for _, restart := range []func(*Facts){func(f *Facts) { f.BootID = "boot-2" }, func(f *Facts) { f.DriverVersion = "590.48.01" }} {
		g := newLoggedGPU(t)
		restart(&g.facts)
		g.write(140)
		g.facts.GPU.NotAnswering, g.facts.GPU.Problem = true, "it does not answer"
		g.record = Step(g.record, g.facts, start)

		g.facts.GPU.NotAnswering, g.facts.GPU.Problem = false, ""
		g.want(Reset)
	}
}

func TestLinesBeforeAClearDoNotCount(t *testing.T) {
	g := newLoggedGPU(t)
	g.write(140)
	g.record = g.record.Clear().SkipLog(g.facts.log, "boot-1")
	g.want(None)
}

func TestAnErrorOfNVMLAndTheLogIsOneCause(t *testing.T) {
	g := newLoggedGPU(t)
	g.write(46)
	g.want(Reset)
	g.facts.GPU.XIDs = []inventory.XID{{Code: 46, Count: 1, First: start, Last: start}}
	g.want(Reset)
	if causes := g.record.Causes; len(causes) != 1 || causes[0].Count != 1 {
		t.Errorf("got %+v", causes)
	}
}

func TestLinesBeforeTheFirstReadableLogDoNotCount(t *testing.T) {
	g := newLoggedGPU(t)
	g.record.Log = logPosition{} // As 0.17.0 stores it.
	g.write(140)
	readable := g.facts.log
	g.facts.log = kernellog.Log{Problem: "permission denied"}
	g.want(None)

	g.facts.log = readable
	g.want(None)
	g.write(140)
	g.want(Reset)
}

func TestAllLinesOfANewBootCount(t *testing.T) {
	g := newLoggedGPU(t)
	g.facts.log.Next = 900
	g.want(None)

	g.facts.BootID = "boot-2"
	g.facts.log = kernellog.Log{Readable: true}
	g.write(140)
	g.want(Reset)
}

func TestALoggedErrorOfAPartitionMarksOnlyThat(t *testing.T) {
	g := newLoggedGPU(t)
	g.facts.GPU.MIG = inventory.MIG{Enabled: new(true), Instances: []inventory.MIGInstance{{ID: 1}, {ID: 2}}}
	g.write(140).GPUInstance = 2
	g.want(None, 1)
	g.want(Reset, 2)

	t.Log("the partition is gone when its line is found")
	g = newLoggedGPU(t)
	g.facts.GPU.MIG.Enabled = new(false)
	g.write(140).GPUInstance = 2
	g.want(None, 2)
}

func TestAGPUThatReturnsLeavesItsLoggedErrorsBehind(t *testing.T) {
	g := newLoggedGPU(t)
	present := g.facts.GPU
	g.facts.GPU = nil
	g.write(140)
	g.want(Lost)
	g.facts.GPU = present
	g.want(Probation)
}

func TestAnErrorJustAfterALoadOfTheDriverCounts(t *testing.T) {
	g := newLoggedGPU(t)
	loaded := g.facts
	g.facts.GPU, g.facts.DriverProblem, g.facts.DriverUnloaded = nil, "it is not loaded", true
	g.write(140)
	g.want(Unknown)

	loaded.log = g.facts.log
	g.facts = loaded
	g.want(Reset)
}

func TestOnlyUnreadLinesAreAGap(t *testing.T) {
	for completeFrom, want := range map[uint64]time.Time{500: {}, 501: start} {
		g := newLoggedGPU(t)
		g.facts.log.Next = 500
		g.want(None)

		g.facts.log = kernellog.Log{Readable: true, Next: 3000, CompleteFrom: completeFrom}
		g.want(None)
		if got := g.record.LogGap(); !got.Equal(want) {
			t.Errorf("with all lines from %d on, the gap is at %s", completeFrom, got)
		}
	}
}
