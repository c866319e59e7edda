package convert

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func convert(input string) (string, error) {
	c := Converter{DriverName: "gpu.apportion.dev"}
	if err := c.Read([]byte(input)); err != nil {
		return "", err
	}
	return c.YAML()
}

func TestConfigsByNodeLabelBecomeProfiles(t *testing.T) {
	got, err := convert(`
kind: ConfigMap
data:
  any: |
    version: v1
    flags: {migStrategy: none, plugin: {deviceIDStrategy: index}}
    sharing:
      timeSlicing: {renameByDefault: false, failRequestsGreaterThanOne: true, resources: [{name: nvidia.com/gpu, replicas: 4}]}
  tesla_T4: |
    version: v1
    sharing: {mps: {resources: [{name: nvidia.com/gpu, replicas: 3, devices: [0]}]}}
---
kind: ClusterPolicy
spec:
  driver: {enabled: false}
  migManager: {enabled: false}
  dcgmExporter: {enabled: false}
  toolkit: {enabled: true}
  devicePlugin: {config: {default: any}}
  daemonsets: {tolerations: [{operator: Exists}]}
`)
	const want = `# config any: sharing.timeSlicing.failRequestsGreaterThanOne: not needed; a request for two gets two different GPUs
# config any: sharing.timeSlicing: a pod that asks for nvidia.com/gpu now gets a whole device; for one of 4 replicas, give it a claim of class gpu.apportion.dev for 1/4 of the memory
# config any: flags.plugin.deviceIDStrategy: no counterpart
# config tesla_T4: sharing.mps: a pod that asks for nvidia.com/gpu now gets a whole device; for one of 3 replicas, give it a claim of class gpu.apportion.dev for 1/3 of the memory and computePercent 33
# config tesla_T4: sharing.mps.resources.devices: no counterpart
# toolkit.enabled: no counterpart
---
apiVersion: fleet.apportion.dev/v1alpha1
kind: GPUFleet
metadata:
  name: default
spec:
  exporter: false
  profiles:
  - config:
      sharing:
        maxShares: 3
    name: tesla-t4
    nodeSelector:
      nvidia.com/device-plugin.config: tesla_T4
  - config:
      sharing:
        maxShares: 4
    name: any
  tolerations:
  - operator: Exists
`
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

func TestEachSettingIsConvertedOrNoted(t *testing.T) {
	for input, wanted := range map[string][]string{
		"mig: {strategy: single}": {"mig.strategy: single has no counterpart", "root: /run/nvidia/driver", "keep the GPU operator"},
		"version: v1\nflags: {migStrategy: mixed, nvidiaDriverRoot: /opt/nvidia}\nsharing: {timeSlicing: {renameByDefault: true}}": {
			"needs a DeviceClass", "root: /opt/nvidia", "renameByDefault: no counterpart",
		},
		"devicePlugin: {config: {name: slicing}}": {"in the ConfigMap slicing"},
		`{"kind": "List", "items": [{"kind": "ResourceQuota", "metadata": {"namespace": "a", "name": "q"}, "spec": {"hard": {"pods": 1, "requests.nvidia.com/gpu": "4"}}}]}`: {
			"# ResourceQuota a/q: beside requests.nvidia.com/gpu, add gpu.apportion.dev.deviceclass.resource.k8s.io/devices: 4,",
		},
		"kind: ClusterQueue\nspec: {resourceGroups: [{coveredResources: [cpu, nvidia.com/mig-1g.10gb.me]}]}": {
			"{name: nvidia.com/mig-1g.10gb.me, deviceClassNames: [mig-1g.10gb.me.gpu.apportion.dev]}",
			"extendedResourceName: nvidia.com/mig-1g.10gb.me", `"1g.10gb+me"`,
		},
		"version: v1\n\"a\\nkind: Secret\": 1": {"Secret: no counterpart"},
	} {
		got, err := convert(input)
		for _, want := range wanted {
			if !strings.Contains(got, want) || strings.Contains(got, "\nkind: Secret") {
				t.Errorf("%s\ngives %v\n%s\nwant %q in it", input, err, got, want)
			}
		}
	}
}

func TestBadInput(t *testing.T) {
	for input, want := range map[string]string{
		"# nothing":                       "no settings",
		"version: v1\n---\nkind: Pod":     `document 2: kind "Pod"`,
		"version: v1\n---\nversion: v1":   "given twice",
		"kind: ConfigMap\ndata: {a: '{'}": "config a",
		"version: v1\nsharing: {mps: {resources: [{name: gpu, replicas: 0}]}}":     "whole number of replicas",
		"version: v1\nsharing: {mps: {resources: [{name: mig-big, replicas: 2}]}}": `"big" is not a MIG profile`,
	} {
		if _, err := convert(input); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngives %v, want %q", input, err, want)
		}
	}
}
