package preflight

import (
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// hamiPlugin has the two configs that HAMi's chart mounts.
const hamiPlugin = `
- kind: DaemonSet
  metadata: {name: hami-device-plugin}
  spec:
    template:
      spec:
        containers:
        - command: [nvidia-device-plugin, --config-file=/device-config.yaml]
          volumeMounts: [{name: nodes, mountPath: /config}, {name: devices, mountPath: /device-config.yaml, subPath: device-config.yaml}]
        volumes: [{hostPath: {path: /device-plugins}}, {name: nodes, configMap: {name: nodes}}, {name: devices, configMap: {name: devices}}]
- {kind: ConfigMap, metadata: {name: devices}, data: {device-config.yaml: 'nvidia: {resourceCountName: nvidia.com/gpu, defaultMemory: 2000}'}}`

// wantInReport checks the text of the whole report. A phrase that begins with ! must be absent.
func wantInReport(t *testing.T, objects string, phrases ...string) {
	t.Helper()
	var st state
	if err := yaml.Unmarshal([]byte(objects), &st.Objects); err != nil {
		t.Fatal(err)
	}
	s, o := st.snapshot(t)
	for i := range s.Nodes {
		pruneNode(&s.Nodes[i])
	}

	text, err := Check(s, o).Text()
	if err != nil {
		t.Fatal(err)
	}
	said := strings.Join(strings.Fields(text), " ")
	for _, phrase := range phrases {
		if want, absent := strings.CutPrefix(phrase, "!"); strings.Contains(said, want) == absent {
			t.Errorf("want %q in:\n%s", phrase, text)
		}
	}
}

func TestHiddenGPUsAreNotOfferedInSilence(t *testing.T) {
	for setting, objects := range map[string]string{
		"NVIDIA_VISIBLE_DEVICES=0,1": nodeWithTenSlots + `
- {kind: DaemonSet, metadata: {name: nvidia-device-plugin}, spec: {template: {spec: {volumes: [{hostPath: {path: /device-plugins}}],
   containers: [{command: [nvidia-device-plugin], env: [{name: NVIDIA_VISIBLE_DEVICES, value: '0,1'}]}]}}}}`,
		"filterdevices.index": nodeWithTenSlots + hamiPlugin + `
- {kind: ConfigMap, metadata: {name: nodes}, data: {config.json: '{"nodeconfig": [{"name": "a", "filterdevices": {"index": [1]}}]}'}}`,
		"hami.io/device-cordon": `
- {kind: Node, metadata: {name: a, annotations: {hami.io/device-cordon: GPU-1}}, status: {allocatable: {nvidia.com/gpu: 10}}}`,
	} {
		wantInReport(t, objects, setting, "WARNING settings", "value excludeDevices", "!excludeDevices:", "!BLOCKS MIGRATION settings")
	}
}

func TestBothOfHAMisConfigsAreRead(t *testing.T) {
	wantInReport(t, nodeWithTenSlots+hamiPlugin, "ConfigMap /nodes: not found", "not converted: defaultMemory", "!convert that ConfigMap")
}

func TestGPUsUnderAnotherNameAreSeen(t *testing.T) {
	const node = "\n- {kind: Node, metadata: {name: a, labels: {%s}}, status: {allocatable: {%s}}}"
	for resource, plugin := range map[string]string{"nvidia.com/vgpu": "", "volcano.sh/vgpu-number": "", "example.com/gpu": hamiPlugin} {
		wantInReport(t, fmt.Sprintf(node, "", resource+": 10")+plugin,
			"GPU nodes 1 of 1", "BLOCKS MIGRATION settings", "Node a: "+resource, "request nvidia.com/gpu", "!No node shows a GPU")
	}

	for _, resources := range []string{"amd.com/gpu: 1", "nvidia.com/hostdev: 1", "nvidia.com/vgpu: 0", "nvidia.com/gpu: 1, nvidia.com/gpumem: 24000"} {
		wantInReport(t, fmt.Sprintf(node, "", resources), "!does not serve")
	}
	wantInReport(t, fmt.Sprintf(node, "apportion.dev/migrate: 'false'", "nvidia.com/vgpu: 10"), "!does not serve")
}

func TestManyHarmlessPodsDoNotHideOneThatWillBeRejected(t *testing.T) {
	objects := nodeWithTenSlots + `
- {kind: Pod, metadata: {name: speech}, spec: {containers: [{name: c, resources: {limits: {nvidia.com/gpumem-percentage: 50}}}]}}`
	for i := range 10 {
		objects += fmt.Sprintf(`
- {kind: Pod, metadata: {name: embed-%d, annotations: {hami.io/gpu-scheduler-policy: spread}}, spec: {containers: [{name: c, resources: {limits: {nvidia.com/gpumem: 3000}}}]}}`, i)
	}
	wantSaid(t, HAMi, objects, "[Pod speech]", "nvidia.com/gpumem-percentage", "hami.io/gpu-scheduler-policy")
}

func TestChecksDoNotContradictEachOther(t *testing.T) {
	const quota = nodeWithTenSlots + "\n- {kind: ResourceQuota, metadata: {name: gpus}, spec: {hard: {%s: 1}}}"
	wantInReport(t, fmt.Sprintf(quota, "nvidia.com/gpu"), "limits nothing", "!lack a key")
	wantInReport(t, fmt.Sprintf(quota, "requests.nvidia.com/gpu"), "!limits nothing", "lack a key")

	wantInReport(t, nodeWithTenSlots+`
- {kind: Pod, metadata: {name: embed}, spec: {nodeName: a, schedulerName: hami-scheduler, containers: [{resources: {limits: {nvidia.com/gpu: 1}}}]}}`,
		"remove schedulerName: hami-scheduler", "!does not know")
}

func TestSandboxedPodsAndDaemonsAreNamed(t *testing.T) {
	const pod = nodeWithTenSlots + `
- {apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: safe}, handler: runsc}
- {apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: was-kata}, handler: runc}
- {kind: Pod, metadata: {name: agent}, spec: {nodeName: a, %s, containers: [{name: c, resources: {limits: {%s: 1}}}]}}`
	for spec, want := range map[string]string{
		"hostUsers: false": "gVisor", "runtimeClassName: safe": "gVisor", "runtimeClassName: gvisor": "gVisor", "runtimeClassName: was-kata": "!gVisor", "hostUsers: true": "!gVisor",
	} {
		wantInReport(t, fmt.Sprintf(pod, spec, "nvidia.com/gpu"), want)
		wantInReport(t, fmt.Sprintf(pod, spec, "cpu"), "!gVisor")
	}

	const unrequested = nodeWithTenSlots + `
- {kind: Pod, metadata: {name: cache, ownerReferences: [{kind: %s, controller: true}]}, spec: {nodeName: a, runtimeClassName: nvidia, containers: [{name: c}]}}`
	wantInReport(t, fmt.Sprintf(unrequested, "DaemonSet"), "admin access", "!request a share")
	wantInReport(t, fmt.Sprintf(unrequested, "ReplicaSet"), "request a share", "!admin access")
}
