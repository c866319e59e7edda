package inventory

import (
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/fake/fakegpu"
)

func TestConditionIsWhatTheDriverSays(t *testing.T) {
	// One GPU of each machine. The others have no fabric, no row remapping or no recovery
	// action.
	type machine struct{ product, driver string }
	h100, l4, t4, old := machine{"h100-sxm5-80gb", "580.95.05"}, machine{"l4", "580.95.05"}, machine{"t4", "580.95.05"}, machine{"h100-sxm5-80gb", "550.90.07"}
	set := func(change func(c *fakegpu.Condition)) func(*fakegpu.Machine) error {
		return func(m *fakegpu.Machine) error { return m.UpdateCondition("0", change) }
	}
	reset := func(m *fakegpu.Machine) error { return m.ResetGPU("0") }
	for _, test := range []struct {
		name    string
		machine machine
		do      []func(m *fakegpu.Machine) error
		want    Condition
	}{
		{"H100 in order", h100, nil, Condition{
			RecoveryAction: new(nvml.GPU_RECOVERY_ACTION_NONE), ResetRequired: new(false), DrainAndReset: new(false),
			RepairPending: new(false), RepairFailed: new(false), FabricReady: new(true),
		}},
		{"L4 in order", l4, nil, Condition{
			RecoveryAction: new(nvml.GPU_RECOVERY_ACTION_NONE), ResetRequired: new(false), DrainAndReset: new(false),
			RepairPending: new(false), RepairFailed: new(false),
		}},
		{"T4 with pages to retire", t4, []func(m *fakegpu.Machine) error{set(func(c *fakegpu.Condition) { c.MemoryRepair = "pending" })}, Condition{
			RecoveryAction: new(nvml.GPU_RECOVERY_ACTION_NONE), ResetRequired: new(false), DrainAndReset: new(false), RepairPending: new(true),
		}},
		{"XID 48 with an old driver", old, []func(m *fakegpu.Machine) error{func(m *fakegpu.Machine) error { return m.RaiseXID("0", 48) }}, Condition{
			ResetRequired: new(false), DrainAndReset: new(true), RepairPending: new(false), RepairFailed: new(false), FabricReady: new(true),
		}},
		{"XID 95", h100, []func(m *fakegpu.Machine) error{func(m *fakegpu.Machine) error { return m.RaiseXID("0", 95) }}, Condition{
			RecoveryAction: new(nvml.GPU_RECOVERY_ACTION_GPU_RESET), ResetRequired: new(true), DrainAndReset: new(false),
			RepairPending: new(false), RepairFailed: new(false), FabricReady: new(true),
		}},
		{"memory that failed, and a fabric still in progress", h100, []func(m *fakegpu.Machine) error{set(func(c *fakegpu.Condition) {
			c.RecoveryAction, c.MemoryRepair, c.UnitRepairPending, c.Fabric = "system-reboot", "failed", true, "in-progress"
		})}, Condition{
			RecoveryAction: new(nvml.GPU_RECOVERY_ACTION_SYSTEM_REBOOT), ResetRequired: new(false), DrainAndReset: new(false),
			RepairPending: new(true), RepairFailed: new(true), FabricReady: new(false),
		}},
		{"after a reset", h100, []func(m *fakegpu.Machine) error{set(func(c *fakegpu.Condition) {
			c.RecoveryAction, c.MemoryRepair, c.UnitRepairPending = "gpu-reset", "pending", true
		}), reset}, Condition{
			RecoveryAction: new(nvml.GPU_RECOVERY_ACTION_NONE), ResetRequired: new(false), DrainAndReset: new(false),
			RepairPending: new(false), RepairFailed: new(false), FabricReady: new(true),
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			m, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", DriverVersion: test.machine.driver, GPUs: []string{test.machine.product}})
			if err != nil {
				t.Fatal(err)
			}
			for _, do := range test.do {
				if err := do(m); err != nil {
					t.Fatal(err)
				}
			}
			got := snapshot(t, NewNVML(Options{Library: m.NVML(), SysFS: m.SysFS()})).GPUs[0].Condition
			if got.Serial == "" {
				t.Error("the serial number is missing")
			}
			got.Serial = ""
			if diff := cmp.Diff(test.want, got); diff != "" {
				t.Errorf("condition (-want +got):\n%s", diff)
			}
		})
	}
}

func TestTheFabricOutlivesItsOldFunction(t *testing.T) {
	const (
		old       = "nvmlDeviceGetGpuFabricInfo"
		successor = "nvmlDeviceGetGpuFabricInfo_v4"
		cluster   = "01000000-0000-0000-0000-000000000000"
	)
	// The two functions disagree here, so the clique shows which was called.
	dev := plainGPU(uuid0, "00000000:07:00.0")
	dev.GetGpuFabricInfoFunc = func() (nvml.GpuFabricInfo, nvml.Return) {
		return nvml.GpuFabricInfo{ClusterUuid: [16]uint8{1}, State: nvml.GPU_FABRIC_STATE_COMPLETED, CliqueId: 3}, nvml.SUCCESS
	}

	for name, test := range map[string]struct {
		missing []string
		status  nvml.Return
		want    Condition
	}{
		"both functions":      {want: Condition{FabricReady: new(true), FabricClique: cluster + ".3"}},
		"only the successor":  {missing: []string{old}, want: Condition{FabricReady: new(true), FabricClique: cluster + ".7"}},
		"a fabric that fails": {missing: []string{old}, status: nvml.ERROR_TIMEOUT, want: Condition{FabricReady: new(false), FabricFailed: true}},
		"neither function":    {missing: []string{old, successor}},
	} {
		dev.GetGpuFabricInfo_v4Func = func() (nvml.GpuFabricInfo_v4, nvml.Return) {
			return nvml.GpuFabricInfo_v4{
				ClusterUuid: [16]uint8{1}, State: nvml.GPU_FABRIC_STATE_COMPLETED, Status: uint32(test.status), NumCliques: 2,
				Cliques: [64]nvml.GpuFabricClique_v1{
					{Type: nvml.GPU_FABRIC_CLIQUE_TYPE_UNICAST_POINTER, Id: 7}, {Type: nvml.GPU_FABRIC_CLIQUE_TYPE_MULTICAST_POINTER, Id: 9},
				},
			}, nvml.SUCCESS
		}
		lib := newFakeLibrary(dev)
		lib.missing = test.missing

		got := snapshot(t, NewNVML(Options{Library: lib, SysFS: sysFS("0000:07:00.0")})).GPUs[0].Condition
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s: condition (-want +got):\n%s", name, diff)
		}
	}
}

// The call succeeds although only one of the values could be read.
func TestAValueThatCannotBeReadIsAbsentAndNotZero(t *testing.T) {
	dev := plainGPU(uuid0, "00000000:07:00.0")
	dev.GetFieldValuesFunc = func(values []nvml.FieldValue) nvml.Return {
		for i := range values {
			values[i].NvmlReturn = uint32(nvml.ERROR_NOT_SUPPORTED)
			if values[i].FieldId == nvml.FI_DEV_RESET_STATUS {
				values[i].NvmlReturn, values[i].Value[0] = uint32(nvml.SUCCESS), 1
			}
		}
		return nvml.SUCCESS
	}
	got := snapshot(t, NewNVML(Options{Library: newFakeLibrary(dev), SysFS: sysFS("0000:07:00.0")})).GPUs[0]
	if diff := cmp.Diff(Condition{ResetRequired: new(true)}, got.Condition); diff != "" || got.Problem != "" {
		t.Errorf("problem %q, condition (-want +got):\n%s", got.Problem, diff)
	}
}

func TestPartitionsThatCannotBeSeenAreNotTakenForNone(t *testing.T) {
	for code, want := range map[string]string{"no-permission": "privileged container", "unknown": "cannot be read (GPU instances: ERROR_UNKNOWN)"} {
		m, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", GPUs: []string{"h100-sxm5-80gb", "h100-sxm5-80gb"}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.CreateMIG("0", "1g.10gb", 0); err != nil {
			t.Fatal(err)
		}
		for _, gpu := range []string{"0", "1"} {
			if err := m.Fail(gpu, "mig-instances", code); err != nil {
				t.Fatal(err)
			}
		}
		gpus := snapshot(t, NewNVML(Options{Library: m.NVML(), SysFS: m.SysFS()})).GPUs
		if !strings.Contains(gpus[0].MIG.Problem, want) {
			t.Errorf("%s: the problem is %q, want one with %q", code, gpus[0].MIG.Problem, want)
		}
		if gpus[1].MIG.Problem != "" || gpus[0].Problem != "" {
			t.Errorf("%s: the GPU has the problem %q, the one without MIG %q", code, gpus[0].Problem, gpus[1].MIG.Problem)
		}
	}
}
