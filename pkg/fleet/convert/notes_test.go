package convert

import (
	"fmt"
	"strings"
	"testing"
)

// wantInValues checks the values and their comments. A phrase that begins with ! must be absent.
func wantInValues(t *testing.T, files []string, phrases ...string) {
	t.Helper()
	values, err := resultOf(t, files...).ValuesYAML()
	if err != nil {
		t.Fatal(err)
	}

	for _, phrase := range phrases {
		if text, absent := strings.CutPrefix(phrase, "!"); strings.Contains(values, text) == absent {
			t.Errorf("want %q in:\n%s", phrase, values)
		}
	}
}

func TestNoSettingIsDroppedInSilence(t *testing.T) {
	plugin := func(fields string) string {
		return daemonSet("a", "containers: [{name: nvidia-device-plugin, "+fields+"}]")
	}
	for name, test := range map[string]struct {
		file string
		want []string
	}{
		"hidden GPUs":                 {plugin("env: [{name: NVIDIA_VISIBLE_DEVICES, value: '0,1'}]"), []string{"NVIDIA_VISIBLE_DEVICES=0,1", "value excludeDevices", "!excludeDevices:"}},
		"hidden by the chart's value": {"devicePlugin: {nvidiaVisibleDevices: '0,1'}", []string{"NVIDIA_VISIBLE_DEVICES=0,1", "value excludeDevices"}},
		"under the GPU Operator":      {"devicePlugin: {env: [{name: NVIDIA_VISIBLE_DEVICES, value: '2'}]}", []string{"NVIDIA_VISIBLE_DEVICES=2"}},
		"a value that is elsewhere":   {plugin("env: [{name: NVIDIA_VISIBLE_DEVICES, valueFrom: {}}]"), []string{"elsewhere: NVIDIA_VISIBLE_DEVICES"}},
		"what NVIDIA's chart always sets": {
			plugin("env: [{name: MPS_ROOT, value: /mps}, {name: NVIDIA_VISIBLE_DEVICES, value: all}, {name: NVIDIA_DRIVER_CAPABILITIES, value: utility}]"), []string{"!#"},
		},
		"other variables and flags": {
			plugin("env: [{name: DP_DISABLE_HEALTHCHECKS, value: xids}, {name: FUTURE, value: secret}], args: [--shared-devices-allocation-policy, packed]"),
			[]string{"not converted: --shared-devices-allocation-policy, DP_DISABLE_HEALTHCHECKS, FUTURE\n", "value ignoreXIDs", "!secret"},
		},
		"a shell":                          {plugin("command: [sh, -c, 'exec nvidia-device-plugin --mig-strategy=single']"), []string{"not converted: the flags inside its shell script\n"}},
		"a config on the host":             {plugin("args: [--config-file=/etc/gpus.yaml]"), []string{"/etc/gpus.yaml is not in a ConfigMap"}},
		"a driver root":                    {"flags: {nvidiaDriverRoot: /usr/local/nvidia}", []string{"root: /usr/local/nvidia", "turns off Apportion's search", "remove it unless"}},
		"a driver root that is not copied": {"flags: {nvidiaDriverRoot: /run/nvidia/driver}", []string{"!search"}},
		"HAMi's nodes": {
			`{"nodeconfig": [{"name": "a", "devicememoryscaling": 1.5, "operatingmode": "hami-core", "filterdevices": {"uuid": ["GPU-1"], "index": [0, 3]}}]}`,
			[]string{"node a: filterdevices.uuid hides the GPUs [GPU-1]", "index hides the GPUs [0 3]", "not converted: devicememoryscaling\n", "!excludeDevices:"},
		},
		"HAMi's values": {
			`devicePlugin: {deviceSplitCount: 4, nodeConfiguration: {config: '{"nodeconfig": [{"name": "a", "filterdevices": {"index": [3]}}]}'}}`,
			[]string{"HAMi's values: not converted: devicePlugin.deviceSplitCount", "node a", "hides the GPUs [3]", "!the device plugin's values"},
		},
		"HAMi's empty filter": {`{"nodeconfig": [{"name": "a", "filterdevices": {"uuid": [], "index": []}}]}`, []string{"!#"}},
		"HAMi's devices":      {"nvidia: {resourceCountName: nvidia.com/gpu, defaultCores: 0, memoryFactor: 1024, future: 1}", []string{"not converted: future, memoryFactor\n"}},
	} {
		t.Run(name, func(t *testing.T) { wantInValues(t, []string{test.file}, test.want...) })
	}
}

func TestPluginWithoutAConfigManagerReadsTheFileThatItNames(t *testing.T) {
	configs := fmt.Sprintf("{kind: ConfigMap, metadata: {name: c}, data: {shared.yaml: %q, default: %q}}", slicing(6), slicing(2))
	for name, test := range map[string]struct{ file, mount, items string }{
		"a directory":   {"/config/shared.yaml", "mountPath: /config/", "[]"},
		"a subPath":     {"/gpus.yaml", "mountPath: /gpus.yaml, subPath: shared.yaml", "[]"},
		"a renamed key": {"/config/default", "mountPath: /config", "[{key: shared.yaml, path: default}]"},
	} {
		t.Run(name, func(t *testing.T) {
			plugin := daemonSet("a", fmt.Sprintf("containers: [{name: nvidia-device-plugin, args: [--config-file=%s], volumeMounts: [{name: v, %s}]}], volumes: [{name: v, configMap: {name: c, items: %s}}]",
				test.file, test.mount, test.items))
			wantInValues(t, []string{plugin, configs}, "\nsharing:\n  replicas: 6", "config default does not apply", "!profiles")
		})
	}
}

func TestTheGPUOperatorsImagesAreOneNote(t *testing.T) {
	got, err := convert(`
apiVersion: nvidia.com/v1
kind: ClusterPolicy
metadata: {name: policy}
spec:
  dcgm: {repository: a, image: b, version: c, imagePullPolicy: Always}
  toolkit: {image: d, imagePullSecrets: [e], installDir: /opt}`)
	if err != nil || strings.Count(got, "the images of its components") != 1 || !strings.Contains(got, "not converted: toolkit.installDir\n") {
		t.Errorf("got %v:\n%s", err, got)
	}
}
