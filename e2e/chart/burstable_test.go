package chart

import (
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
)

// The lifecycle tests cover the default on a cluster, whose namespace decides.
func TestOnlyABestEffortPluginGetsAMemoryLimit(t *testing.T) {
	for values, want := range map[string]string{
		"{}":                                   "0 of 0",
		"{burstable: never}":                   "0 of 0",
		"{burstable: always}":                  "0 of 2Gi",
		"{burstable: always, resources: null}": "0 of 2Gi",
		"{burstable: always, resources: {limits: {ephemeral-storage: 1Gi}}}":               "0 of 2Gi",
		"{burstable: always, resources: {requests: {memory: 4Gi}}}":                        "4Gi of 0",
		"{burstable: always, resources: {requests: {cpu: 0.05}}}":                          "0 of 0",
		"{burstable: always, resources: {limits: {memory: 512Mi}}}":                        "0 of 512Mi",
		"{burstable: always, mps: {resources: {requests: {cpu: 10m}}}}":                    "0 of 0",
		"{burstable: always, mps: {enabled: false, resources: {requests: {memory: 1Gi}}}}": "0 of 2Gi",
	} {
		containers := ofPlugin[*appsv1.DaemonSet](t, values).Spec.Template.Spec.Containers
		plugin := containers[0].Resources
		_, explicit := plugin.Requests["memory"]

		if got := fmt.Sprint(plugin.Requests.Memory(), " of ", plugin.Limits.Memory()); got != want || !explicit || !plugin.Limits.Cpu().IsZero() {
			t.Errorf("%s: the plugin has %v, want the memory %s", values, plugin, want)
		}
		if len(containers) > 1 && len(containers[1].Resources.Limits) > 0 {
			t.Errorf("%s: MPS has the limits %v", values, containers[1].Resources.Limits)
		}
	}
}
