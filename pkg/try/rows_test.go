package try

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/try/host"
)

func wantOutcome(t *testing.T, name string, want outcome, step func() (string, error)) {
	t.Helper()
	r := &report{counts: map[outcome]int{}}
	r.step(t.Context(), "", func(context.Context) (string, error) { return step() })
	if r.counts[want] != 1 {
		t.Errorf("%s: want %s, got %s", name, want, &r.summary)
	}
}

func TestTheInventoryIsComparedWithNvidiaSMI(t *testing.T) {
	gpu := inventory.GPU{ProductName: "Tesla T4", MemoryBytes: new(uint64(15360 << 20))}
	for line, want := range map[string]outcome{
		"Tesla T4, 15360, 550.54.15": passed,
		"Tesla T4, 15359, 550.54.15": passed,
		"Tesla T4, [N/A], 550.54.15": passed,
		"Tesla T4, 15362, 550.54.15": failed,
		"Tesla P4, 15360, 550.54.15": failed,
		"Tesla T4, 15360, 550.54":    failed,
		"Tesla T4, 15 GB, 550.54.15": notRun,
		"N/A, [N/A], [N/A]":          notRun,
	} {
		wantOutcome(t, line, want, func() (string, error) { return compareInventory(gpu, "550.54.15", strings.Split(line, ", ")) })
	}
}

func TestNVMLMustListBothPrograms(t *testing.T) {
	const enough = 128 << 20
	for name, test := range map[string]struct {
		during      host.Processes
		inContainer bool
		want        outcome
	}{
		"both":                  {host.Processes{1: enough, 5: enough, 6: enough, 9: 1}, true, passed},
		"one beside others":     {host.Processes{1: enough, 5: enough, 9: enough}, false, failed},
		"too little memory":     {host.Processes{5: enough, 6: enough - 1}, true, failed},
		"hidden":                {nil, true, notRun},
		"no figures":            {host.Processes{5: 0, 6: 0}, false, notRun},
		"a third came and went": {host.Processes{5: enough, 6: enough, 7: 1}, false, notRun},
	} {
		wantOutcome(t, name, test.want, func() (string, error) {
			return judgeProcesses(host.Processes{1: 1}, test.during, host.Processes{9: 1}, test.inContainer)
		})
	}
}

func TestAListOfProcessesThatNVMLWithholdsIsNoFailure(t *testing.T) {
	for code, want := range map[nvml.Return]outcome{nvml.ERROR_NOT_SUPPORTED: notRun, nvml.ERROR_NO_PERMISSION: notRun, nvml.ERROR_UNKNOWN: failed} {
		wantOutcome(t, code.String(), want, func() (string, error) { return (&together{listErr: code}).testProcesses(t.Context()) })
	}
}

func TestAWaitEndsWithItsLastRealCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("no sample")
		attempts := 0
		err := await(t.Context(), "it", func(ctx context.Context) error {
			attempts++
			switch attempts {
			case 1:
				return errors.New("connection refused")
			case 2:
				return cause
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.Is(err, cause) {
			t.Error(err)
		}
	})
}

func TestThePluginsRowWaitsForTheProbeAndADevice(t *testing.T) {
	pending := metav1.Condition{Type: "Probe", Status: metav1.ConditionFalse, Reason: "NotProbed"}
	probed := metav1.Condition{Type: "Probe", Status: metav1.ConditionTrue}

	for name, test := range map[string]struct {
		condition metav1.Condition
		devices   int
		waits     bool
	}{
		"no status yet": {metav1.Condition{}, 1, true},
		"not probed":    {pending, 1, true},
		"no slice yet":  {probed, 0, true},
		"both":          {probed, 1, false},
	} {
		status := fleet.GPUNodeStatus{Conditions: []metav1.Condition{test.condition}}
		if _, err := finishedProbe(status, test.devices); (err != nil) != test.waits {
			t.Errorf("%s: got %v, want to wait: %v", name, err, test.waits)
		}
	}
}
