package main

import (
	"strings"
	"testing"
)

func TestDoctorNamesASkipLabelThatIsNoLongerNeeded(t *testing.T) {
	const (
		required = `"upgrade-required"`
		disabled = `{"spec":{"devicePlugin":{"enabled":false}}}`
	)
	for _, test := range []struct {
		name, state, policies, clusters string
		warns                           bool
	}{
		{"the migration has finished", required, disabled, "", true},
		{"the node has returned", required + `,"apportion.dev/migrate":"false","nvidia.com/gpu.deploy.device-plugin":"true"`, "{}", "", true},
		{"the migration goes on", required, "{}", "", false},
		{"no upgrade is due", `"upgrade-done"`, disabled, "", false},
		{"the DRA mode", required, disabled, "{}", false},
	} {
		kubeconfig := kubeconfigFor(t, map[string]string{
			"/apis/fleet.apportion.dev/v1alpha1/gpunodes": `{"items":[{"metadata":{"name":"n"},"status":{"gpus":2,"stage":"Ready"}}]}`,
			"/apis/nvidia.com/v1/clusterpolicies":         `{"items":[` + test.policies + `]}`,
			"/apis/nvidia.com/v1alpha1/gpuclusters":       `{"items":[` + test.clusters + `]}`,
			"/api/v1/nodes": `{"items":[{"metadata":{"name":"n","labels":{"nvidia.com/gpu-driver-upgrade.skip":"true",
				"nvidia.com/gpu-driver-upgrade-state":` + test.state + `}}}]}`,
		})

		_, report := asPlugin(t, "doctor", "n", "--context", "gpus", "--kubeconfig", kubeconfig)
		if strings.Contains(report, "kubectl --kubeconfig "+kubeconfig+" --context gpus label node n nvidia.com/gpu-driver-upgrade.skip-") != test.warns {
			t.Errorf("%s: doctor says: %s", test.name, report)
		}
	}
}
