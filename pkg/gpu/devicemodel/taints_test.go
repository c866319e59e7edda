package devicemodel

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// tainted lists the devices with taints.
func tainted(m *Model) []string {
	var lines []string
	for _, d := range m.Devices {
		for _, taint := range d.API.Taints {
			lines = append(lines, fmt.Sprintf("%s %s=%s:%s", strings.TrimPrefix(d.API.Name, "gpu-4f3a1b2c-mig-"), taint.Key, taint.Value, taint.Effect))
		}
	}
	return lines
}

// needs is the health of GPU uuidA with a fault that needs this action; with an instance, in
// that GPU instance.
func needs(action health.Action, instance ...int) map[string]health.Record {
	cause := health.Cause{Name: "xid-95", XID: 95, Action: action, Reason: "Xid 95", First: time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)}
	if len(instance) > 0 {
		cause.GPUInstance = &instance[0]
	}
	return map[string]health.Record{uuidA: {GPU: uuidA, Causes: []health.Cause{cause}}}
}

func TestTaints(t *testing.T) {
	everywhere := func(taint string) []string {
		var lines []string
		for _, device := range []string{"2g-12gb-2", "2g-12gb-0", "2g-12gb-me-2", "2g-12gb-me-0", "4g-24gb-0", "gpu-4f3a1b2c"} {
			lines = append(lines, device+" example.com/health="+taint)
		}
		return lines
	}
	held := map[inventory.Partition]int{{GPU: uuidA, Profile: "2g.12gb", Start: 2}: 4, {GPU: uuidB, Profile: "2g.12gb", Start: 0}: 5}
	type effects = map[health.Action]resourceapi.DeviceTaintEffect
	for _, tc := range []struct {
		name    string
		health  map[string]health.Record
		effects effects
		missing []inventory.Partition
		want    []string
	}{
		{"nothing is known", nil, nil, nil, nil},
		{"an application's own error", needs(health.RestartApp), nil, nil, nil},
		{"the driver cannot be read", needs(health.Unknown), nil, nil, nil},
		{"can be used", needs(health.Degraded), nil, nil, everywhere("degraded:None")},
		{"lost", needs(health.Lost), nil, nil, everywhere("lost:NoSchedule")},
		{"pods are to go", needs(health.Lost), effects{health.Lost: "NoExecute", health.Reset: "None"}, nil, everywhere("lost:NoExecute")},
		{"of a partition in use", needs(health.Reset, 4), nil, nil, []string{"2g-12gb-2 example.com/health=reset:NoSchedule"}},
		{"of an instance that is nobody's", needs(health.Reset, 5), nil, nil, nil},
		{"a destroyed partition", nil, nil, []inventory.Partition{{GPU: uuidA, Profile: "2g.12gb+me", Start: 0}}, []string{"2g-12gb-me-0 example.com/missing=destroyed:NoSchedule"}},
		{"a destroyed partition's old error", needs(health.Reset, 4), nil, []inventory.Partition{{GPU: uuidA, Profile: "2g.12gb", Start: 2}}, []string{"2g-12gb-2 example.com/missing=destroyed:NoSchedule"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := Build(node(halves()), Policy{TaintDomain: "example.com", Held: held, Missing: tc.missing, Health: tc.health, HealthEffects: tc.effects})
			if diff := cmp.Diff(tc.want, tainted(m)); diff != "" {
				t.Errorf("taints (-want +got):\n%s", diff)
			}
		})
	}
}

// A cluster that drops taints would give a GPU with a fault to the next claim.
func TestWithoutTaintsAFaultyGPUIsNotPublished(t *testing.T) {
	policy := Policy{NoTaints: true, Held: map[inventory.Partition]int{{GPU: uuidA, Profile: "2g.12gb", Start: 2}: 4}}
	for action, want := range map[health.Action][]string{
		health.Reset:    {"gpu-4f3a1b2c-mig-2g-12gb-2"},
		health.Degraded: {"gpu-4f3a1b2c-mig-2g-12gb-2", "gpu-4f3a1b2c-mig-2g-12gb-0", "gpu-4f3a1b2c-mig-2g-12gb-me-2", "gpu-4f3a1b2c-mig-2g-12gb-me-0", "gpu-4f3a1b2c-mig-4g-24gb-0", "gpu-4f3a1b2c"},
	} {
		policy.Health = needs(action)
		m := Build(node(halves()), policy)
		var published []string
		for _, slice := range m.Slices(nil) {
			for _, d := range slice.Devices {
				published = append(published, d.Name)
			}
		}
		if diff := cmp.Diff(want, published); diff != "" || len(tainted(m)) > 0 {
			t.Errorf("%s: published (-want +got):\n%s\ntaints are %v", action, diff, tainted(m))
		}
	}
}

func TestErrorOfAnAdministratorsPartition(t *testing.T) {
	gpu := halves()
	gpu.MIG.Enabled = new(true)
	gpu.MIG.Instances = []inventory.MIGInstance{foreignInstance(gpu, "2g.12gb", 2, 7)}
	want := []string{"2g-12gb-2 health=reset:NoSchedule"}
	if diff := cmp.Diff(want, tainted(Build(node(gpu), Policy{Health: needs(health.Reset, 7)}))); diff != "" {
		t.Errorf("taints (-want +got):\n%s", diff)
	}
}

func TestProblemSaysAllThatIsWrong(t *testing.T) {
	m := Build(node(halves()), Policy{
		Health:  needs(health.Reboot),
		Missing: []inventory.Partition{{GPU: uuidA, Profile: "2g.12gb", Start: 2}},
	})
	const gpus = "Xid 95 (since 2026-12-01T12:00:00Z): reboot the node"
	for device, want := range map[string]string{
		"gpu-4f3a1b2c":               gpus,
		"gpu-4f3a1b2c-mig-2g-12gb-2": "somebody else destroyed the partition while it was in use: delete the pods that use it; " + gpus,
	} {
		if d, _ := m.Device(device); d.Problem != want {
			t.Errorf("problem of %s is %q, want %q", device, d.Problem, want)
		}
	}
	for _, d := range Build(node(halves()), Policy{Health: needs(health.Degraded)}).Devices {
		if d.Problem != "" {
			t.Errorf("%s can be used and has the problem %q", d.API.Name, d.Problem)
		}
	}
}

func TestTaintsKeepToTheLimitsOfTheAPI(t *testing.T) {
	for _, action := range health.Actions() {
		m := Build(node(halves()), Policy{
			TaintDomain: "gpu.apportion.dev", Health: needs(action),
			Missing: []inventory.Partition{{GPU: uuidA, Profile: "2g.12gb", Start: 2}},
		})
		for _, d := range m.Devices {
			if n := len(d.API.Taints); n == 0 || n > resourceapi.DeviceTaintsMaxLength {
				t.Errorf("%s has %d taints", d.API.Name, n)
			}
			for _, taint := range d.API.Taints {
				if errs := metav1validation.ValidateLabelName(taint.Key, field.NewPath("key")); len(errs) > 0 {
					t.Errorf("%s: %v", d.API.Name, errs)
				}
				if errs := validation.IsValidLabelValue(taint.Value); len(errs) > 0 {
					t.Errorf("%s: value %q: %v", d.API.Name, taint.Value, errs)
				}
			}
		}
	}
}

// The words of inventory are recognized.
func TestWhatIsWrongWithAGPUOfAMachineIsRecognized(t *testing.T) {
	machine, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", GPUs: []string{"h100-sxm5-80gb"}})
	if err != nil {
		t.Fatal(err)
	}
	source := inventory.NewNVML(inventory.Options{Library: machine.NVML(), SysFS: machine.SysFS()})
	defer func() {
		if err := source.Close(); err != nil {
			t.Error(err)
		}
	}()
	var records map[string]health.Record
	devices := 0
	for _, step := range []struct {
		name string
		do   func() error
		want string
	}{
		{"nothing is wrong", func() error { return nil }, ""},
		{"an NVML call asks for a reset", func() error { return machine.Fail("0", "minor", "reset-required") }, "reset"},
		{"the GPU is lost", func() error { return machine.LoseGPU("0") }, "lost"},
	} {
		if err := step.do(); err != nil {
			t.Fatal(err)
		}
		read, err := source.Snapshot(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		records = health.StepAll(records, read, health.Setting{BootID: "boot"}, time.Now())
		m := Build(read, Policy{Health: records})
		if devices = max(devices, len(m.Devices)); len(m.Devices) != devices {
			t.Errorf("%s: %d devices are published, before it was %d", step.name, len(m.Devices), devices)
		}
		for _, d := range m.Devices {
			if d.Health.Action != health.Action(step.want) || d.Health.Unusable != (step.want != "") {
				t.Errorf("%s: the health of %s is %+v", step.name, d.API.Name, d.Health)
			}
		}
	}
	if err := machine.SetDriverVersion("none"); err != nil {
		t.Fatal(err)
	}
	if read, err := source.Snapshot(t.Context()); err != nil || !strings.Contains(read.Problem, "not loaded") {
		t.Errorf("an unloaded driver is %q, %v", read.Problem, err)
	}
}
