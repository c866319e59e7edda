package health

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

var start = time.Date(2026, 12, 1, 9, 0, 0, 0, time.UTC)

// world is a GPU and its machine, as readings see them.
type world struct {
	facts Facts
	gpu   inventory.GPU
}

// row is a change of the world, after which it is read.
type row struct {
	// after is the time since the reading before.
	after  time.Duration
	change func(*world)
	// want is the GPU's state and action.
	want string
}

func asks(action nvml.DeviceGpuRecoveryAction) func(*world) {
	return func(w *world) { w.gpu.Condition.RecoveryAction = &action }
}

// xid reports an error n times; with an instance, in that GPU instance.
func xid(code int, n uint64, instance ...int) func(*world) {
	return func(w *world) {
		var of *int
		if len(instance) > 0 {
			of = &instance[0]
		}
		same := func(x inventory.XID) bool { return x.Code == code && (x.GPUInstance == nil) == (of == nil) }
		i := slices.IndexFunc(w.gpu.XIDs, same)
		if i < 0 {
			i = len(w.gpu.XIDs)
			w.gpu.XIDs = append(w.gpu.XIDs, inventory.XID{Code: code, GPUInstance: of, First: w.now()})
		}
		w.gpu.XIDs[i].Count += n
		w.gpu.XIDs[i].Last = w.now()
	}
}

func (w *world) now() time.Time { return start.Add(time.Duration(w.gpu.Index) * time.Second) }

func all(changes ...func(*world)) func(*world) {
	return func(w *world) {
		for _, change := range changes {
			change(w)
		}
	}
}

func nothing(*world)         {}
func silent(w *world)        { w.gpu.Condition.RecoveryAction = nil }
func lost(w *world)          { w.gpu.Problem, w.gpu.Condition = "the GPU is lost", inventory.Condition{} }
func back(w *world)          { w.gpu.Problem = "" }
func rebooted(w *world)      { w.facts.BootID, w.gpu.XIDs = "boot-2", nil }
func pluginStarted(w *world) { w.gpu.XIDs = nil }
func unbound(w *world)       { w.facts.GPU = nil }
func bound(w *world)         { w.facts.GPU = &w.gpu }
func unloaded(w *world) {
	w.facts.GPU, w.facts.DriverProblem, w.facts.DriverUnloaded = nil, "no NVIDIA driver was found", true
}
func unreadable(w *world) {
	w.facts.GPU, w.facts.DriverProblem, w.facts.DriverUnloaded = nil, "the library is not loaded", false
}
func loaded(w *world) { w.facts.GPU, w.facts.DriverProblem, w.facts.DriverUnloaded = &w.gpu, "", false }
func used(is bool) func(*world) {
	return func(w *world) { w.facts.Used = map[string]bool{"GPU-1": is} }
}
func remap(is bool) func(*world)  { return func(w *world) { w.gpu.Condition.RepairPending = &is } }
func broken(is bool) func(*world) { return func(w *world) { w.gpu.Condition.RepairFailed = &is } }
func fabric(is bool) func(*world) { return func(w *world) { w.gpu.Condition.FabricReady = &is } }

const (
	none      = nvml.GPU_RECOVERY_ACTION_NONE
	reset     = nvml.GPU_RECOVERY_ACTION_GPU_RESET
	healthy   = "Healthy "
	probation = "Probation probation"
	failed    = "Failed replace"
	toReset   = "ResetRequired reset"
	suspect   = "Suspect restart-app"
)

// trial are the readings of a GPU on probation until it is healthy.
func trial() []row {
	rows := []row{}
	for range goodReadings - 1 {
		rows = append(rows, row{12 * time.Second, nothing, probation})
	}
	return append(rows, row{12 * time.Second, nothing, healthy})
}

// replay reads a GPU that never had an error after each change. The record passes through its
// file each time, as it does when the driver restarts.
func replay(t *testing.T, rows []row) Record {
	t.Helper()
	w := &world{facts: Facts{DriverVersion: "580.95.05", Setting: Setting{BootID: "boot-1", IgnoreXIDs: []int{64}}}, gpu: inventory.GPU{UUID: "GPU-1", PCIBusID: "0000:07:00.0"}}
	w.facts.GPU = &w.gpu
	var r Record
	now := start
	for i, row := range rows {
		now = now.Add(row.after)
		w.gpu.Index = int(now.Sub(start) / time.Second)
		row.change(w)
		file, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		r = Step(r, w.facts, now)
		if after, err := Encode(r); err != nil {
			t.Fatal(err)
		} else if r, err = Decode(after); err != nil {
			t.Fatal(err)
		}
		s := r.Status()
		if got := s.Action.State() + " " + string(s.Action); got != row.want {
			t.Fatalf("row %d: the GPU is %q, want %q; before %s", i, got, row.want, file)
		}
	}
	return r
}

func TestReplay(t *testing.T) {
	tests := []struct {
		name string
		rows []row
	}{
		{"a GPU whose driver says nothing", []row{{0, nothing, healthy}}},
		{"a reset without an unbind is seen", append([]row{
			{0, asks(none), healthy}, {time.Minute, all(xid(95, 1), asks(reset)), toReset}, {time.Hour, nothing, toReset},
			{time.Minute, asks(none), probation},
		}, trial()...)},
		{"an error comes before what it takes is known", []row{
			{0, asks(none), healthy}, {0, xid(119, 1), suspect}, {time.Second, asks(reset), toReset},
		}},
		{"a relapse on probation", append([]row{
			{0, asks(reset), toReset}, {0, asks(none), probation}, {30 * time.Second, nothing, probation}, {time.Second, asks(reset), toReset},
			{time.Minute, asks(none), probation},
		}, trial()...)},
		{"many readings at once are one", []row{
			{0, asks(reset), toReset}, {0, asks(none), probation},
			{time.Second, nothing, probation}, {time.Second, nothing, probation}, {time.Second, nothing, probation},
			{time.Second, nothing, probation}, {time.Second, nothing, probation}, {time.Second, nothing, probation},
		}},
		{"three resets for one cause in seven days", []row{
			{0, all(asks(reset), xid(95, 1)), toReset}, {time.Hour, asks(none), probation},
			{24 * time.Hour, all(asks(reset), xid(95, 1)), toReset}, {time.Hour, asks(none), probation},
			{24 * time.Hour, all(asks(reset), xid(95, 1)), toReset}, {time.Hour, asks(none), failed},
			{30 * 24 * time.Hour, nothing, failed},
		}},
		{"three resets for three causes", []row{
			{0, all(asks(reset), xid(95, 1)), toReset}, {time.Hour, nothing, toReset}, {time.Hour, asks(none), probation},
			{time.Hour, all(asks(reset), xid(119, 1)), toReset}, {time.Hour, nothing, toReset}, {time.Hour, asks(none), probation},
			{time.Hour, all(asks(reset), xid(109, 1)), toReset}, {time.Hour, nothing, toReset}, {time.Hour, asks(none), probation},
		}},
		{"three resets in more than seven days", []row{
			{0, asks(reset), toReset}, {0, asks(none), probation},
			{84 * time.Hour, asks(reset), toReset}, {0, asks(none), probation},
			{84 * time.Hour, asks(reset), toReset}, {0, asks(none), probation},
		}},
		{"an application's own error", []row{
			{0, xid(13, 1), suspect}, {9 * time.Minute, nothing, suspect}, {time.Minute, nothing, healthy}, {0, xid(13, 1), suspect},
		}},
		{"an error that the hardware contained is the application's", []row{{0, xid(94, 1), suspect}}},
		{"without the driver's word the catalog decides, and a reboot cures", append([]row{
			{0, xid(109, 1), toReset}, {time.Hour, pluginStarted, toReset}, {time.Hour, rebooted, probation},
		}, trial()...)},
		{"a reset ends an error that the driver's word does not cover", []row{
			{0, all(asks(none), xid(140, 1)), toReset}, {time.Hour, nothing, toReset}, {0, asks(reset), toReset}, {time.Hour, asks(none), probation},
		}},
		{"a reboot ends what the next driver does not report", []row{
			{0, all(asks(nvml.GPU_RECOVERY_ACTION_NODE_REBOOT), fabric(false)), "RebootRequired reboot"},
			{time.Minute, all(rebooted, func(w *world) { w.gpu.Condition = inventory.Condition{} }), probation},
		}},
		{"an error without a number", []row{{0, xid(0, 1), healthy}}},
		{"an error that the catalog does not have", []row{{0, xid(999, 1), toReset}}},
		{"an error that the administrator ignores", []row{{0, xid(64, 1), healthy}}},
		{"an error that says nothing", []row{{0, xid(63, 1), healthy}}},
		{"power smoothing goes off and on", []row{{0, xid(163, 1), "Degraded degraded"}, {time.Second, xid(162, 1), probation}}},
		{"Xid 45 alone is the application's", []row{{0, xid(45, 1), suspect}}},
		{"Xid 45 beside another one says nothing", []row{
			{0, all(xid(45, 3), xid(95, 1)), toReset}, {time.Minute, rebooted, probation},
		}},
		{"an Xid with an instance's id on a GPU without MIG mode", []row{{0, xid(95, 1, 0), toReset}, {time.Minute, nothing, toReset}}},
		{"old drivers have two fields", []row{
			{0, func(w *world) { w.gpu.Condition.DrainAndReset = new(true) }, "ResetRequired drain-reset"},
			{0, func(w *world) { w.gpu.Condition.ResetRequired = new(true) }, toReset},
			{0, func(w *world) { w.gpu.Condition = inventory.Condition{ResetRequired: new(false)} }, probation},
		}},
		{"a lost GPU comes back", append([]row{
			{0, asks(none), healthy}, {0, all(lost, xid(79, 1)), "Lost lost"}, {time.Hour, all(back, asks(none)), probation},
		}, trial()...)},
		{"a GPU is taken from the driver and given back", []row{
			{0, xid(95, 1), toReset}, {time.Minute, unbound, "Lost lost"}, {time.Minute, bound, probation},
		}},
		{"the driver is unloaded and loaded again", []row{
			{0, nothing, healthy}, {0, unloaded, "Unknown unknown"}, {0, loaded, healthy},
			{0, xid(95, 1), toReset}, {0, unloaded, toReset}, {0, loaded, probation},
		}},
		{"the driver is unloaded and cannot be read while it is installed again", []row{
			{0, xid(95, 1), toReset}, {0, unloaded, toReset}, {0, unreadable, toReset}, {0, loaded, probation},
		}},
		{"a driver that stays loaded resets nothing, whatever the message says", []row{
			{0, nothing, healthy}, {0, unloaded, "Unknown unknown"}, {0, loaded, healthy},
			{0, xid(95, 1), toReset}, {0, unreadable, toReset}, {0, loaded, toReset},
		}},
		{"the fact decides between reset and lost, whatever the message says", []row{
			{0, func(w *world) { w.gpu.Problem, w.gpu.NeedsReset = "reset required", true }, toReset},
			{0, func(w *world) { w.gpu.Problem, w.gpu.NeedsReset = "it is lost and needs a reset", false }, "Lost lost"},
		}},
		{"memory waits for a reset, and cannot be repaired", []row{
			{0, remap(false), healthy}, {0, remap(true), "Degraded degraded"}, {time.Hour, remap(false), probation},
			{time.Hour, broken(true), failed}, {time.Hour, rebooted, failed},
		}},
		{"a new board in the slot", []row{
			{0, func(w *world) { w.gpu.Condition.Serial = "1"; broken(true)(w) }, failed},
			{0, func(w *world) { w.gpu.Condition.Serial = "2"; broken(false)(w) }, healthy},
		}},
		{"the fabric manager is late", []row{{0, fabric(false), "Fabric fabric"}, {time.Minute, fabric(true), healthy}}},
		{"the next claim does not hear of the last one's error", []row{
			{0, all(used(true), xid(13, 1)), suspect}, {time.Minute, used(false), healthy}, {time.Minute, used(true), healthy}, {0, xid(13, 1), suspect},
		}},
		{"the clock is set back after an application's own error", []row{
			{0, xid(13, 1), suspect}, {-time.Hour, nothing, suspect}, {9 * time.Minute, nothing, suspect}, {time.Minute, nothing, healthy},
		}},
		{"the clock is set back on probation", append([]row{
			{0, asks(reset), toReset}, {time.Hour, asks(none), probation}, {-time.Hour, nothing, probation},
		}, trial()...)},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) { replay(t, test.rows) })
	}
}

// TestEveryRecoveryActionOutlastsARestartAndItsCure has what the driver can ask for.
func TestEveryRecoveryActionOutlastsARestartAndItsCure(t *testing.T) {
	for action, want := range map[nvml.DeviceGpuRecoveryAction]string{
		nvml.GPU_RECOVERY_ACTION_GPU_RESET:           toReset,
		nvml.GPU_RECOVERY_ACTION_NODE_REBOOT:         "RebootRequired reboot",
		nvml.GPU_RECOVERY_ACTION_DRAIN_P2P:           "DrainP2P drain-p2p",
		nvml.GPU_RECOVERY_ACTION_DRAIN_AND_RESET:     "ResetRequired drain-reset",
		nvml.GPU_RECOVERY_ACTION_RECOVER_IMEX_DOMAIN: "IMEXRecovery imex",
		nvml.GPU_RECOVERY_ACTION_BUS_RESET:           "BusReset bus-reset",
		nvml.GPU_RECOVERY_ACTION_SYSTEM_REBOOT:       "RebootRequired reboot",
		99:                                           toReset,
	} {
		t.Run(want, func(t *testing.T) {
			withoutReboot := probation
			if strings.HasSuffix(want, "reboot") {
				withoutReboot = want
			}
			replay(t, append([]row{
				{0, asks(none), healthy}, {0, asks(action), want}, {time.Hour, pluginStarted, want},
				// The driver that is just being loaded says nothing yet.
				{time.Hour, silent, want}, {time.Second, asks(none), withoutReboot}, {time.Second, rebooted, probation},
			}, trial()...))
		})
	}
}

func TestAStreamOfEqualXidsIsOneCause(t *testing.T) {
	rows := []row{{0, xid(13, 1), suspect}}
	for range 8 {
		rows = append(rows, row{time.Second, xid(13, 100_000), suspect})
	}
	// A new process counts from the start.
	rows = append(rows, row{time.Second, all(pluginStarted, xid(13, 5)), suspect})
	r := replay(t, rows)
	want := []Cause{{
		Name: "xid-13", XID: 13, Action: RestartApp, Reason: "Xid 13 on the GPU (Graphics Engine Exception)", BootID: "boot-1",
		First: start, Last: start.Add(9 * time.Second), Count: 800_006, Heard: heard{First: start.Add(9 * time.Second), Count: 5},
	}}
	if diff := cmp.Diff(want, r.Causes); diff != "" {
		t.Errorf("causes (-want +got):\n%s", diff)
	}
	again := r
	again.Causes = slices.Clone(r.Causes)
	again.Causes[0].Count, again.Causes[0].Last = 900_000, start.Add(50*time.Second)
	if again.Differs(r) {
		t.Error("more of the same within a minute is saved")
	}
	again.Causes[0].Last = start.Add(2 * time.Minute)
	if !again.Differs(r) {
		t.Error("an error that goes on is not saved")
	}
}

func TestAPartitionHasItsGPUsCausesAndItsOwn(t *testing.T) {
	partitions := func(ids ...int) func(*world) {
		return func(w *world) {
			w.gpu.MIG = inventory.MIG{Enabled: new(true)}
			for _, id := range ids {
				w.gpu.MIG.Instances = append(w.gpu.MIG.Instances, inventory.MIGInstance{ID: id})
			}
		}
	}
	rows := []row{{0, all(partitions(7, 8), xid(95, 1, 7)), healthy}}
	states := func(r Record) string {
		return fmt.Sprintf("gpu %s, 7 %s, 8 %s", r.Status().Action, r.Status(7).Action, r.Status(8).Action)
	}
	if got := states(replay(t, rows)); got != "gpu , 7 reset, 8 " {
		t.Errorf("after an error of instance 7: %s", got)
	}
	if got := states(replay(t, append(rows, row{0, xid(48, 1), "ResetRequired drain-reset"}))); got != "gpu drain-reset, 7 reset, 8 drain-reset" {
		t.Errorf("after another one of the GPU: %s", got)
	}
	if got := states(replay(t, append(rows, row{0, partitions(8), healthy}, row{0, partitions(7, 8), healthy}))); got != "gpu , 7 , 8 " {
		t.Errorf("after the partition was made anew: %s", got)
	}
}

func TestAnAdministratorPutsAGPUBackIntoUse(t *testing.T) {
	r := replay(t, []row{{0, all(broken(true), xid(95, 1)), failed}})
	gpu := inventory.GPU{UUID: "GPU-1", Condition: inventory.Condition{RepairFailed: new(true)}}
	f := Facts{GPU: &gpu, DriverVersion: "580.95.05", BootID: "boot-1"}
	r = Step(r.Clear(), f, start.Add(time.Hour))
	if s := r.Status(); s != (Status{}) {
		t.Errorf("after it was cleared it is %+v", s)
	}
	gpu.Problem = "the GPU is lost"
	if s := Step(Step(r, f, start).Clear(), f, start).Status(); s.Action != Lost || !s.Unusable {
		t.Errorf("a lost GPU that was cleared is %+v", s)
	}
}

func TestWhatIsWrongIsSaidInWords(t *testing.T) {
	s := replay(t, []row{{0, all(xid(95, 1), asks(reset), remap(true)), toReset}}).Status()
	const want = "the NVIDIA driver asks for a reset of the GPU; parts of the GPU's memory wait for a reset to be repaired; Xid 95 on the GPU (Uncontained ECC error) (since 2026-12-01T09:00:00Z): stop the pods that use the GPU and reset it (apportion device release, then nvidia-smi --gpu-reset), or reboot the node"
	if s.String() != want || !s.Unusable {
		t.Errorf("it says %q", s)
	}
}

func TestOnlyWhatCannotWorkIsUnusable(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*world)
		state  string
		want   bool
	}{
		"catalog":          {xid(95, 1), toReset, false},
		"NVML's own word":  {asks(reset), toReset, true},
		"drain and reset":  {asks(nvml.GPU_RECOVERY_ACTION_DRAIN_AND_RESET), "ResetRequired drain-reset", false},
		"lost":             {lost, "Lost lost", true},
		"failed":           {broken(true), failed, true},
		"fabric":           {fabric(false), "Fabric fabric", true},
		"reboot":           {asks(nvml.GPU_RECOVERY_ACTION_NODE_REBOOT), "RebootRequired reboot", true},
		"catalog's reboot": {xid(151, 1), "RebootRequired reboot", false},
	} {
		if got := replay(t, []row{{0, test.change, test.state}}).Status().Unusable; got != test.want {
			t.Errorf("%s: unusable is %v", name, got)
		}
	}
}

func TestAnotherGPUInTheSlotEndsTheRecordOfTheOldOne(t *testing.T) {
	node := func(uuids ...string) inventory.Node {
		var n inventory.Node
		for i, uuid := range uuids {
			n.GPUs = append(n.GPUs, inventory.GPU{UUID: uuid, PCIBusID: fmt.Sprintf("0000:0%d:00.0", i+1)})
		}
		return n
	}
	records := StepAll(nil, node("GPU-a", "GPU-b"), Setting{BootID: "boot-1"}, start)
	records = StepAll(records, node("GPU-a"), Setting{BootID: "boot-1"}, start)
	if len(records) != 2 || records["GPU-b"].Status().Action != Lost {
		t.Errorf("records are %+v", records)
	}
	records = StepAll(records, node("GPU-a", "GPU-c"), Setting{BootID: "boot-1"}, start)
	if _, kept := records["GPU-b"]; kept || len(records) != 2 || records["GPU-c"].Status().Action != None {
		t.Errorf("records are %+v", records)
	}
}

func TestAnotherDriverVersionIsAReset(t *testing.T) {
	record := Record{BootID: "boot-1", DriverVersion: "580.95.05"}
	for version, want := range map[string]bool{"580.95.05": false, "": false, "590.44.01": true} {
		if got := record.wasReset(Facts{GPU: &inventory.GPU{}, DriverVersion: version, BootID: "boot-1"}); got != want {
			t.Errorf("driver %q is a reset: %t", version, got)
		}
	}
}

func TestQuickReadingsDoNotLoseAGPUThatNVMLLeavesOut(t *testing.T) {
	f := Facts{GPU: &inventory.GPU{UUID: "GPU-1"}, BootID: "boot-1"}
	record := Step(Record{}, f, start)
	f.GPU = &inventory.GPU{UUID: "GPU-1", Problem: "NVML does not list the GPU", Unconfirmed: true, Retrying: true}
	record = Step(record, f, start)

	f.GPU = nil
	for after, want := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
		lost := slices.ContainsFunc(Step(record, f, start.Add(after)).Causes, func(c Cause) bool { return c.Action == Lost })
		if lost != want {
			t.Errorf("after %s, the GPU is lost: %t", after, lost)
		}
	}
}
