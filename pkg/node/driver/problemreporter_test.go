package driver

import (
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/gpu/health"
)

// The reasons are those of docs/reference/events.md.
func TestTheReasonOfAPodsEventSaysWhetherItsGPUHasAFault(t *testing.T) {
	for action, want := range map[health.Action]string{
		health.RestartApp: "ApplicationError",
		health.Unknown:    "GPUProblem",
		health.Degraded:   "GPUProblem",
		health.DrainReset: "GPUUnhealthy GPUProblem",
		health.Lost:       "GPUUnhealthy GPUProblem",
	} {
		if got := strings.Join(podReasons(action), " "); got != want {
			t.Errorf("%s: got %s, want %s", action, got, want)
		}
	}
}
