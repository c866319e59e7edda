package follow

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

var noon = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

func asking(action nvml.DeviceGpuRecoveryAction) inventory.Node {
	return with(node(), func(n *inventory.Node) { n.GPUs[0].Condition.RecoveryAction = &action })
}

// TestTheHealthOfAGPUIsSavedAndLookedAtAgain follows a GPU from a fault to the end of its
// probation, with a restart of the driver in between.
func TestTheHealthOfAGPUIsSavedAndLookedAtAgain(t *testing.T) {
	s := New(devicemodel.Policy{}, "boot-1")
	disk := map[string]health.Record{}
	now := noon
	step := func(after time.Duration, event Event, want ...string) {
		t.Helper()
		now = now.Add(after)
		var effects []Effect
		s, effects = Step(s, event, now)
		var got []string
		for _, e := range effects {
			switch e := e.(type) {
			case SaveHealth:
				for uuid, record := range e.Records {
					disk[uuid] = record
					got = append(got, "save "+record.Status().Action.State())
				}
				for _, uuid := range e.Forgotten {
					delete(disk, uuid)
					got = append(got, "forget")
				}
			case LookAgain:
				in := "never"
				if !e.At.IsZero() {
					in = fmt.Sprint("in ", e.At.Sub(now))
				}
				got = append(got, "look "+in)
			case ReadAgain:
				got = append(got, "read")
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%T: effects are %q, want %q", event, got, want)
		}
	}
	well, faulty := asking(nvml.GPU_RECOVERY_ACTION_NONE), asking(nvml.GPU_RECOVERY_ACTION_GPU_RESET)
	step(0, Started{Node: well}, "save Healthy")
	step(time.Minute, Found{Node: well})
	step(time.Minute, Found{Node: faulty}, "save ResetRequired")

	s = New(devicemodel.Policy{}, "boot-1")
	step(time.Minute, Started{Node: well, Health: disk}, "save Probation", "look in 12s")
	for range 4 {
		step(12*time.Second, Due{}, "read")
		step(0, Reread{Node: well}, "save Probation", "look in 12s")
	}
	step(12*time.Second, Due{}, "read")
	step(0, Reread{Node: well}, "save Healthy")
	step(0, Due{}, "read")

	step(0, HealthNotSaved{})
	step(0, Reread{Node: well}, "save Healthy")
	step(0, Reread{Node: inventory.Node{DriverVersion: well.DriverVersion}}, "save Lost")
	step(0, Cleared{GPU: uuid}, "read")
	step(0, Reread{Node: inventory.Node{DriverVersion: well.DriverVersion}}, "forget")
	if len(disk) != 0 {
		t.Errorf("left on disk: %v", disk)
	}
}

// The status of the next pod said that its program should be restarted.
func TestAnErrorOfAProgramEndsWithItsClaim(t *testing.T) {
	crashed := with(node(), func(n *inventory.Node) {
		n.GPUs[0].XIDs = []inventory.XID{{Code: 13, Count: 1, First: noon, Last: noon}}
	})
	s := New(devicemodel.Policy{}, "boot-1")
	for i, step := range []struct {
		event Event
		reads bool
		want  health.Action
	}{
		{Started{Node: node()}, false, health.None},
		{ClaimsChanged{}, false, health.None},
		{Found{Node: crashed}, false, health.RestartApp},
		{ClaimsChanged{}, true, health.RestartApp},
		{Reread{Node: crashed, Used: map[string]bool{uuid: true}}, false, health.RestartApp},
		{ClaimsChanged{}, true, health.RestartApp},
		{Reread{Node: crashed, Used: map[string]bool{}}, false, health.None},
		{ClaimsChanged{}, false, health.None},
	} {
		var effects []Effect
		s, effects = Step(s, step.event, noon)
		if got := s.View().Health[uuid].Status().Action; got != step.want || slices.Contains(effects, Effect(ReadAgain{})) != step.reads {
			t.Errorf("step %d, %T: the GPU is %s, want %s; effects are %T", i, step.event, got.State(), step.want.State(), effects)
		}
	}
}

// No reading ends a probation while an administrator has the driver, so the time stayed due.
func TestNothingIsDueWhileTheDriverIsBeingChanged(t *testing.T) {
	s := New(devicemodel.Policy{}, "boot-1")
	s, _ = Step(s, Started{Node: asking(nvml.GPU_RECOVERY_ACTION_GPU_RESET)}, noon)
	well := asking(nvml.GPU_RECOVERY_ACTION_NONE)
	s, _ = Step(s, Found{Node: well}, noon)
	later := noon.Add(time.Minute)
	s, _ = Step(s, Due{}, later)
	s, effects := Step(s, Reread{Node: with(well, func(n *inventory.Node) { n.Changing = "it was given back" })}, later)
	looks := func(e Effect) bool { look, ok := e.(LookAgain); return ok && !look.At.IsZero() }
	if slices.ContainsFunc(effects, looks) {
		t.Errorf("it reads again at once: %+v", effects[len(effects)-1])
	}
	if _, effects = Step(s, Found{Node: well}, later); !slices.ContainsFunc(effects, looks) {
		t.Error("the probation does not go on")
	}
}

func TestAFaultCountsWhileOnlyTheDriversVersionsDiffer(t *testing.T) {
	s, _ := Step(New(devicemodel.Policy{}, "boot-1"), Started{Node: asking(nvml.GPU_RECOVERY_ACTION_NONE)}, noon)
	broken := with(asking(nvml.GPU_RECOVERY_ACTION_GPU_RESET), func(n *inventory.Node) {
		n.Changing = "the libraries are newer"
		n.VersionsDiffer = true
	})

	s, _ = Step(s, Found{Node: broken}, noon)
	if got := s.View().Health[broken.GPUs[0].UUID].Status().Action; got != health.Reset {
		t.Errorf("the GPU needs %q, want a reset", got)
	}
}
