package operator

import (
	"syscall"
	"testing"

	"apportion.dev/apportion/e2e/chart"
)

// No other short test checks the start of the controllers for ComputeDomains, IMEX and overruns.
func TestTheOperatorStartsAllOfItsControllers(t *testing.T) {
	r := newRig(t, 1)
	r.must(r.operator.Stop(syscall.SIGTERM))
	on := map[string]any{"enabled": true}
	manifests, err := chart.Render(chartDir, chart.Release{Name: "apportion", Namespace: "default"},
		map[string]any{"operator": on, "computeDomains": on, "preemption": on, "webhook": map[string]any{"enabled": false}})
	r.must(err)
	r.kubectl(string(manifests), "apply", "--server-side", "--force-conflicts", "-f", "-")

	for flag, controllers := range map[string][]string{
		"--manage-fleet=true":  {"computedomain", "imex", "preemption", "gpufleet", "overrun"},
		"--manage-fleet=false": {"computedomain", "imex", "preemption"},
	} {
		r.operator = r.start(r.log, flag, "--compute-domains", "--preemption", "--lease-namespace=default", "--health-address=0", "--metrics-address="+metricsAddress)
		for _, name := range controllers {
			r.wantServed(metricsAddress+"/metrics", `controller_runtime_active_workers{controller="`+name+`"}`)
		}
		r.must(r.operator.Stop(syscall.SIGTERM))
	}
}
