package preflight

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"
)

// pluginWith is a device plugin's DaemonSet with a name, a tag, and more fields of its pods.
const pluginWith = `
- {kind: DaemonSet, metadata: {name: %s, namespace: gpus}, spec: {template: {spec: {
    containers: [{name: nvidia-device-plugin, image: "k8s-device-plugin:%s"}], volumes: [{name: s, hostPath: {path: /var/lib/kubelet/device-plugins}}], %s}}}}`

const ourClass = `
- {kind: DeviceClass, metadata: {name: gpu.apportion.dev}, spec: {extendedResourceName: nvidia.com/gpu, %s}}`

func reportOn(t *testing.T, objects string) Report {
	t.Helper()
	var st state
	if err := yaml.Unmarshal([]byte(objects), &st.Objects); err != nil {
		t.Fatal(err)
	}
	s, o := st.snapshot(t)
	s.Time = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	return Check(s, o)
}

func TestNodesThatAreKeptFromTheDevicePlugin(t *testing.T) {
	cluster := fmt.Sprintf(pluginWith, "plugin", "v0.18.0", `nodeSelector: {run: "true"}`) + `
- {kind: Node, metadata: {name: serving, labels: {run: "true"}}, status: {allocatable: {nvidia.com/gpu: 4}}}
- {kind: Node, metadata: {name: starting, labels: {nvidia.com/gpu.present: "true", run: "true"}}}
- {kind: Node, metadata: {name: joining, creationTimestamp: "2027-01-01T11:58:00Z", labels: {nvidia.com/gpu.present: "true"}}}
- {kind: Node, metadata: {name: down, labels: {nvidia.com/gpu.present: "true"}}, status: {conditions: [{type: Ready, status: Unknown}]}}
- {kind: Node, metadata: {name: windows, labels: {nvidia.com/gpu.present: "true", kubernetes.io/os: windows}}}
- {kind: Node, metadata: {name: kubevirt, labels: {nvidia.com/gpu.present: "true", nvidia.com/gpu.deploy.vfio-manager: "true"}}}
- {kind: Node, metadata: {name: lent, labels: {nvidia.com/gpu.present: "true", run: "false", kubernetes.io/os: linux, nvidia.com/gpu.deploy.vfio-manager: "false"}}}
- {kind: Node, metadata: {name: slurm, labels: {nvidia.com/gpu.present: "true", run: "true"}}, spec: {taints: [{key: slurm, effect: NoSchedule}]}}`

	var got []string
	for _, f := range reportOn(t, cluster).Findings {
		if f.Check == WithheldNodes {
			got = append(got, fmt.Sprint(f.Severity, f.Objects))
		}
	}
	if fmt.Sprint(got) != "[Blocker[Node lent Node slurm]]" {
		t.Errorf("the findings are %v", got)
	}
	wantSaid(t, WithheldNodes, cluster, `operator: NotIn, values: ["lent", "slurm"]`)
	wantSaid(t, WithheldNodes, cluster+fmt.Sprintf(ourClass, ""), "!Node")
}

func TestGPUsThatAreNamedByTheirModel(t *testing.T) {
	cluster := fmt.Sprintf(pluginWith, "plugin", "v0.18.0", `nodeSelector: {run: "true"}`) + `
- {kind: Node, metadata: {name: by-model, labels: {nvidia.com/gpu.present: "true", run: "true"}}, status: {allocatable: {nvidia.com/a100: 4}}}
- {kind: Node, metadata: {name: with-a-card, labels: {run: "true"}}, status: {allocatable: {nvidia.com/gpu: 4, nvidia.com/hostdev: 1}}}
- {kind: Node, metadata: {name: only-a-card, labels: {run: "true"}}, status: {allocatable: {nvidia.com/hostdev: 1}}}
- {kind: Node, metadata: {name: migrated, labels: {nvidia.com/gpu.present: "true"}}, status: {allocatable: {nvidia.com/hostdev: 1}}}`
	wantSaid(t, Settings, cluster, "Node by-model: nvidia.com/a100", "!hostdev")
}

func TestHiddenGPUsBlockTheMigration(t *testing.T) {
	const node = `
- {kind: Node, metadata: {name: a, labels: {nvidia.com/gpu.count: "2"}}, status: {capacity: {nvidia.com/gpu: %d}, allocatable: {nvidia.com/gpu: 1}}}`
	installed := fmt.Sprintf(ourClass, "") + `
- {kind: ResourceSlice, metadata: {name: a}, spec: {driver: gpu.apportion.dev, nodeName: a, pool: {name: a, resourceSliceCount: 1}, devices: [
    {name: gpu-0, attributes: {type: {string: gpu}, extendedResource: {string: nvidia.com/gpu}}},
    {name: gpu-1, attributes: {type: {string: gpu}, extendedResource: {string: nvidia.com/gpu}}}]}}`

	for check, rest := range map[Name]string{Settings: "", FewerPods: installed} {
		wantSaid(t, check, fmt.Sprintf(node, 1)+rest, "MigrationBlocker", "Node a: 1 nvidia.com/gpu, afterwards 2", "excludeDevices")
		// The second GPU is only unhealthy.
		wantSaid(t, check, fmt.Sprintf(node, 2)+rest, "!Node a")
	}
}

func TestOnePoolsReplicasDoNotReachTheOthers(t *testing.T) {
	const affinity = "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: %s, values: [%s]}]}]}}}"
	cluster := func(pools string) string {
		return fmt.Sprintf(`
- {kind: ConfigMap, metadata: {name: sliced, namespace: gpus}, data: {config.yaml: "{version: v1, sharing: {timeSlicing: {resources: [{name: nvidia.com/gpu, replicas: 4}]}}}"}}
- {kind: DaemonSet, metadata: {name: notebooks, namespace: gpus}, spec: {template: {spec: {`+affinity+`,
    containers: [{name: nvidia-device-plugin, env: [{name: CONFIG_FILE, value: /config/config.yaml}], volumeMounts: [{name: config, mountPath: /config}]}],
    volumes: [{name: s, hostPath: {path: /var/lib/kubelet/device-plugins}}, {name: config, configMap: {name: sliced}}]}}}}
- {kind: Node, metadata: {name: notebooks-1, labels: {pool: notebooks}}, status: {allocatable: {nvidia.com/gpu: 4}}}
- {kind: Node, metadata: {name: training-1, labels: {pool: training}}, status: {allocatable: {nvidia.com/gpu: 8}}}`, "In", pools) +
			fmt.Sprintf(pluginWith, "training", "v0.18.0", fmt.Sprintf(affinity, "NotIn", pools))
	}

	r := reportOn(t, cluster("notebooks"))
	if profiles := fmt.Sprint(r.Values["operator"]); r.Values["sharing"] != nil || !strings.Contains(profiles, "nodeSelector:map[pool:notebooks]") {
		t.Errorf("the values are %v", r.Values)
	}

	// No node selector says "one of two pools".
	var blocked []string
	for _, f := range reportOn(t, cluster("notebooks, labs")).Blockers() {
		if f.Check == Settings {
			blocked = append(blocked, f.Objects...)
		}
	}
	if fmt.Sprint(blocked) != "[Node training-1: 8 nvidia.com/gpu, afterwards 32]" {
		t.Errorf("these block the migration: %v", blocked)
	}
}

func TestHostDevicesAreNotLostInSilence(t *testing.T) {
	cluster := func(tag string) string {
		return nodeWithTenSlots + fmt.Sprintf(pluginWith, "plugin", tag, "") + `
- {kind: Pod, metadata: {name: train}, spec: {nodeName: a, containers: [{env: [{name: NVIDIA_GDRCOPY, value: enabled}], resources: {limits: {nvidia.com/gpu: 1}}}]}}`
	}
	wantSaid(t, HostDevices, cluster("v0.18.0"), "MigrationBlocker", "Pod train", "!DaemonSet")
	// The values carry GDRCopy over.
	wantSaid(t, HostDevices, cluster("v0.19.1"), "DaemonSet gpus/plugin", "!Pod train")

	listed := fmt.Sprintf(ourClass, "config: [{opaque: {parameters: {hostDevices: {use: [GDRCopy, MOFED]}}}}]")
	wantSaid(t, HostDevices, cluster("v0.19.1")+listed, "!Blocker")
}

func TestKarpentersPoolsNeedNoSetup(t *testing.T) {
	const pool = nodeWithTenSlots + `
- {kind: NodePool, metadata: {name: gpus}, spec: {limits: {%s: 8}, template: {spec: {taints: [{key: nvidia.com/gpu}]}}}}`
	const provisioner = `
- {kind: Pod, metadata: {name: p, namespace: apportion-system}, spec: {containers: [{name: provisioner}]}}`
	installed := fmt.Sprintf(pool, "cpu") + fmt.Sprintf(ourClass, "")

	wantSaid(t, Karpenter, fmt.Sprintf(pool, "cpu"), "!NodePool")
	wantSaid(t, Karpenter, fmt.Sprintf(pool, "nvidia.com/gpu"), "MigrationBlocker", "Limit nodes or cpu")
	wantSaid(t, Karpenter, installed, "MigrationBlocker", "provisioner.initializeNodes")
	wantSaid(t, Karpenter, installed+provisioner, "!NodePool")
}

func TestASecondModelOnANodeIsNotTakenForReplicas(t *testing.T) {
	const node = `
- {kind: Node, metadata: {name: a, labels: {nvidia.com/gpu.count: "2", nvidia.com/gpu.replicas: "%d"}}, status: {allocatable: {nvidia.com/gpu: %d}}}`

	wantSaid(t, Settings, fmt.Sprintf(node, 1, 3), "!Node a")
	// The values lack the replicas.
	wantSaid(t, Settings, fmt.Sprintf(node, 4, 8), "MigrationBlocker", "Node a: 8 nvidia.com/gpu, afterwards 2")
	wantSaid(t, Settings, fmt.Sprintf(node, 4, 12), "MigrationBlocker", "Node a: 12 nvidia.com/gpu, afterwards 3")
}

func TestOnlyNodesThatMayHaveRDMALoseIt(t *testing.T) {
	const examined = `feature.node.kubernetes.io/kernel-version.major: "6", `
	for _, test := range []struct{ labels, resources, want string }{
		{examined, "", "!Blocker"},
		{examined, "vpc.amazonaws.com/efa: 0", "!Blocker"},
		{"", "", "MigrationBlocker"},
		{examined + `feature.node.kubernetes.io/rdma.available: "true"`, "", "MigrationBlocker"},
		{examined + `feature.node.kubernetes.io/pci-15b3.present: "true"`, "", "MigrationBlocker"},
		{examined, "vpc.amazonaws.com/efa: 4", "MigrationBlocker"},
	} {
		node := fmt.Sprintf(`
- {kind: Node, metadata: {name: a, labels: {%s}}, status: {allocatable: {nvidia.com/gpu: 1, %s}}}`, test.labels, test.resources)
		wantSaid(t, HostDevices, node+fmt.Sprintf(pluginWith, "plugin", "v0.19.2", ""), test.want)
	}
}
