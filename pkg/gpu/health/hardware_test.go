package health_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// node is a fake machine with an H100, and the health that follows from reading it.
type node struct {
	t *testing.T
	*fakegpu.Machine
	source  *inventory.NVML
	records map[string]health.Record
	now     time.Time
	boot    string
	// xids are those that were raised: only Watch listens for them.
	xids []inventory.XID
	// virtual has the time pass for the source too. The test must run under synctest.
	virtual bool
}

func newNode(t *testing.T, driver string) *node {
	t.Helper()
	m, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", DriverVersion: driver, GPUs: []string{"h100-sxm5-80gb"}})
	if err != nil {
		t.Fatal(err)
	}
	n := &node{t: t, Machine: m, boot: "boot-1", now: time.Date(2026, 12, 1, 9, 0, 0, 0, time.UTC)}
	n.source = inventory.NewNVML(inventory.Options{Library: m.NVML(), SysFS: m.SysFS()})
	t.Cleanup(func() { n.must(n.source.Close()) })
	n.after(0, health.None)
	return n
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) raise(code int) {
	n.must(n.RaiseXID("0", uint64(code)))
	n.xids = append(n.xids, inventory.XID{Code: code, Count: 1, First: n.now, Last: n.now})
}

// after reads the GPU after some time, and checks what it needs.
func (n *node) after(d time.Duration, want health.Action) health.Record {
	n.t.Helper()
	if n.virtual {
		time.Sleep(d)
	}
	read, err := n.source.Snapshot(n.t.Context())
	n.must(err)
	n.now, read.GPUs[0].XIDs = n.now.Add(d), n.xids
	n.records = health.StepAll(n.records, read, health.Setting{BootID: n.boot}, n.now)
	record := n.records[read.GPUs[0].UUID]
	if got := record.Status(); got.Action != want {
		n.t.Fatalf("the GPU is %s, want %s: %s", got.Action.State(), want.State(), got)
	}
	return record
}

func TestThreeFailedReadsDoNotCondemnAGPU(t *testing.T) {
	n := newNode(t, "580.95.05")
	for range 3 {
		n.must(n.Fail("0", "uuid", "timeout"))
		n.after(time.Hour, health.Unknown)
		n.must(n.Heal("0", ""))
		n.after(10*time.Second, health.None)
	}
}

func TestUnknownErrorsAfterABootGetThreeReadingsToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "580.95.05")
		n.virtual = true
		n.must(n.LoseGPUWith("0", "unknown"))

		// The GPU is healthy before the first of these boots, and lost before the second.
		for _, meanwhile := range []health.Action{health.Unknown, health.Probation} {
			n.boot += " and another"
			n.source = inventory.NewNVML(inventory.Options{Library: n.NVML(), SysFS: n.SysFS()})
			n.after(time.Hour, meanwhile)
			n.after(time.Second, meanwhile)
			n.after(time.Second, meanwhile)
			n.after(10*time.Second, meanwhile)
			n.after(10*time.Second, health.Lost)

			// A restart of the plugin cures nothing.
			n.must(n.source.Close())
			n.source = inventory.NewNVML(inventory.Options{Library: n.NVML(), SysFS: n.SysFS()})
			n.after(time.Second, health.Lost)
		}
	})
}

func TestAFailedReadCuresNothing(t *testing.T) {
	n := newNode(t, "535.104.05")
	n.raise(140)
	n.after(0, health.Reset)
	n.must(n.Fail("0", "uuid", "timeout"))
	n.after(10*time.Second, health.Reset)
	n.must(n.Heal("0", ""))
	n.after(10*time.Second, health.Reset)
}

func TestThreeLossesCondemnAGPUUnlessItWasOnlySilent(t *testing.T) {
	for _, code := range fakegpu.LossCodes() {
		third := health.Replace
		if code == "unknown" {
			third = health.Probation
		}

		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, "580.95.05")
			n.virtual = true
			for _, then := range []health.Action{health.Probation, health.Probation, third} {
				n.must(n.LoseGPUWith("0", code))
				if code == "unknown" {
					// The source sees no further change, so the record has to ask for a reading.
					if due := n.after(time.Second, health.Unknown).Due().Sub(n.now); due != 20*time.Second {
						t.Errorf("the next reading is due in %s", due)
					}
					// Time alone is not enough, and the record does not ask for one reading after another.
					if due := n.after(time.Hour, health.Unknown).Due(); !due.IsZero() {
						t.Errorf("the next reading is due at %s", due)
					}
				}
				n.after(20*time.Second, health.Lost)
				n.must(n.ResetGPU("0"))
				n.after(time.Hour, then)
				if then == health.Probation {
					for range 4 {
						n.after(time.Minute, health.Probation)
					}
					n.after(time.Minute, health.None)
				}
			}
		})
	}
}

func TestASilentGPUThatNVMLWantedResetIsLostOnlyAfterThreeFailures(t *testing.T) {
	setting := health.Setting{BootID: "boot-1"}
	now := time.Date(2026, 12, 1, 9, 0, 0, 0, time.UTC)
	var record health.Record

	for _, step := range []struct {
		gpu  inventory.GPU
		want health.Action
	}{
		{inventory.GPU{}, health.None},
		{inventory.GPU{Problem: "it needs a reset", NeedsReset: true}, health.Reset},
		{inventory.GPU{Problem: "it is silent", Unconfirmed: true, Retrying: true}, health.Reset},
		{inventory.GPU{Problem: "it is silent", Unconfirmed: true}, health.Lost},
	} {
		now = now.Add(time.Minute)
		record = health.Step(record, health.Facts{GPU: &step.gpu, Setting: setting}, now)
		if got := record.Status().Action; got != step.want {
			t.Errorf("%+v needs %q, want %q", step.gpu, got, step.want)
		}
	}
}

// The expected actions are those of NVIDIA's Xid catalog: its immediate action where the column
// "Xid 154 linkage" has no driver this old.
func TestTheCatalogDecidesWhereTheRecoveryActionDoesNotFollowAnXid(t *testing.T) {
	for _, test := range []struct {
		driver string
		xid    int
		want   health.Action
	}{
		{"580.95.05", 46, health.Reset}, {"580.95.05", 140, health.Reset}, {"580.95.05", 151, health.Reboot},
		{"570.124.06", 143, health.Reset}, {"565.57.01", 109, health.Reset},
		// It is linked, and the driver asks for nothing.
		{"580.95.05", 145, health.RestartApp},
		{"535.104.05", 14, health.None}, {"535.104.05", 108, health.None},
	} {
		t.Run(fmt.Sprint(test.xid, " on ", test.driver), func(t *testing.T) {
			n := newNode(t, test.driver)
			n.raise(test.xid)
			if n.after(time.Second, test.want).Status().Unusable {
				t.Error("pods are refused, although the NVIDIA driver asks for nothing")
			}
		})
	}
}

// NVML does not tell the remapped rows of a GPU that has partitions (nvmlDeviceGetRemappedRows).
func TestAPartitionDoesNotRepairMemory(t *testing.T) {
	n := newNode(t, "580.95.05")
	n.must(n.UpdateCondition("0", func(c *fakegpu.Condition) { c.MemoryRepair = "pending" }))
	n.after(time.Second, health.Degraded)
	_, err := n.CreateMIG("0", "1g.10gb", 0)
	n.must(err)
	n.after(time.Second, health.Degraded)
	n.must(n.ResetGPU("0"))
	n.after(time.Second, health.Probation)
}

func TestPodsWaitOnlyForARegistrationWithTheFabricThatIsUnderWay(t *testing.T) {
	n := newNode(t, "580.95.05")
	for _, step := range []struct {
		fabric   string
		want     health.Action
		unusable bool
	}{
		{"not-started", health.Fabric, true}, {"in-progress", health.Fabric, true}, {"failed", health.Fabric, false},
		{"not-supported", health.None, false}, {"in-progress", health.Fabric, true}, {"complete", health.None, false},
	} {
		n.must(n.UpdateCondition("0", func(c *fakegpu.Condition) { c.Fabric = step.fabric }))
		if got := n.after(time.Second, step.want).Status().Unusable; got != step.unusable {
			t.Errorf("%s: unusable is %t", step.fabric, got)
		}
	}
}
