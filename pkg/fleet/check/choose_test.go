package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestChoose(t *testing.T) {
	const noSchedule = resourceapi.DeviceTaintEffectNoSchedule
	one := func(devices ...resourceapi.Device) []*node { return []*node{nodeWith("a", devices...)} }
	edited := func(n *node, edit func(*node)) []*node { edit(n); return []*node{n} }
	sick := func(name string, problem metav1.Condition, changes ...change) *node {
		n := nodeWith(name, h100(1, changes...))
		n.status = gpuNode(name, problem).Status
		return n
	}
	notReady := tainted("not-ready", noSchedule)
	unhealthy := fleet.GPUUnhealthy.Condition(fleet.StageHardware, metav1.ConditionFalse, "Xid 79")
	watching := holding("a", "gpu-00000001")
	watching.Status.Allocation.Devices.Results[0].AdminAccess = new(true)
	noMIG := with("migCapable", resourceapi.DeviceAttribute{BoolValue: new(false)})
	for _, test := range []struct {
		name    string
		feature Feature
		nodes   []*node
		used    inUse
		want    string
	}{
		{"all free GPUs", WholeGPU, one(small(1), h100(1), h100(2)), nil, "a: gpu-00000001 gpu-00000002"},
		{"of one product", Share, one(h100(1), h100(2, with("productName", word("L4")))), nil, "a: gpu-00000001"},
		{"no share beside a claim", Share, one(h100(1), h100(2)), usedBy(holding("a", "gpu-00000001")), "a: gpu-00000002"},
		{"no partition beside another", Partition, one(small(1), small(2)), usedBy(holding("a", "gpu-00000001-mig-3g-40gb-4")), "a: gpu-00000002-mig-1g-10gb-0"},
		{"admin access holds nothing", WholeGPU, one(h100(1)), usedBy(watching), "a: gpu-00000001"},
		{"another node's claim", WholeGPU, one(h100(1)), usedBy(holding("b", "gpu-00000001")), "a: gpu-00000001"},
		{"taints", WholeGPU, one(h100(1, tainted("health", noSchedule)), h100(2, tainted("health", "None"))), nil, "a: gpu-00000002"},
		{"the smallest partition", Partition, one(partitionOf(1, "3g.40gb", "40Gi"), small(1), h100(1)), nil, "a: gpu-00000001-mig-1g-10gb-0"},
		{"rather one on demand", Partition, one(small(1, with("uuid", word("MIG-1"))), partitionOf(2, "3g.40gb", "40Gi")), nil, "a: gpu-00000002-mig-3g-40gb-0"},
		{"the node with the feature", Partition, []*node{nodeWith("a", h100(1, noMIG)), nodeWith("b", small(1))}, nil, "b: gpu-00000001-mig-1g-10gb-0"},
		{"metrics of a partition", Metrics, one(small(1)), nil, "a: gpu-00000001-mig-1g-10gb-0"},

		{"no nodes", WholeGPU, nil, nil, "skipped: no GPU is published"},
		{"all in use", MPS, one(h100(1)), usedBy(holding("a", "gpu-00000001")), "skipped: no suitable GPU is free"},
		{"partitions withdrawn from a GPU in use", Partition, one(h100(1), h100(2, noMIG)), usedBy(holding("a", "gpu-00000001")), "skipped: no suitable GPU is free"},
		{"no MIG", Partition, one(h100(1, noMIG)), nil, "skipped: no GPU supports MIG"},
		{"MIG is off", Partition, one(h100(1)), nil, "skipped: no free GPU offers partitions"},
		{
			"partitions are off, also on a full node", Partition, edited(nodeWith("a", h100(1)), func(n *node) {
				n.plugin.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "NO_PARTITIONS", Value: "true"}}
			}), usedBy(holding("a", "gpu-00000001")), "skipped: partitions are turned off",
		},
		{
			"waiting does not help on an A100", Partition, one(h100(1, with("cudaComputeCapability", resourceapi.DeviceAttribute{VersionValue: new("8.0.0")}))),
			usedBy(holding("a", "gpu-00000001")), "skipped: the GPUs are not in MIG mode",
		},
		{
			"a profile has no shares", Share, edited(nodeWith("a", h100(1, func(d *resourceapi.Device) { d.AllowMultipleAllocations = nil })), func(n *node) {
				n.plugin.Spec.Containers[0].Args = append(n.plugin.Spec.Containers[0].Args, "--no-shares=true")
			}), nil, "skipped: shares are turned off",
		},
		{"only partitions", WholeGPU, one(small(1)), nil, "skipped: no GPU is offered whole"},
		{"no shares", Share, one(h100(1, func(d *resourceapi.Device) { d.AllowMultipleAllocations = nil })), nil, "skipped: no GPU offers shares"},
		{"without NVML's limits", Share, one(h100(1, with("memoryEnforcement", word("none")))), nil, "a: gpu-00000001"},
		{
			"the node that comes closest", Share, []*node{nodeWith("a", h100(1)), nodeWith("b", h100(1, func(d *resourceapi.Device) { d.AllowMultipleAllocations = nil }))},
			usedBy(holding("a", "gpu-00000001")), "skipped: no suitable GPU is free",
		},
		{"Pascal", MPS, one(h100(1, with("cudaComputeCapability", resourceapi.DeviceAttribute{VersionValue: new("6.1.0")}))), nil, "skipped: GPUs before Volta do not support MPS compute limits"},
		{"no MPS", MPS, edited(nodeWith("a", h100(1)), func(n *node) { n.plugin.Spec.Containers = n.plugin.Spec.Containers[:1] }), nil, "skipped: MPS is turned off"},
		{"no exporter", Metrics, edited(nodeWith("a", h100(1)), func(n *node) { n.exporter = nil }), nil, "skipped: the exporter has no pod there"},

		{"Prepare would fail", WholeGPU, []*node{sick("a", noUVM, notReady)}, nil, "fail a: no claim can get a GPU: CDISpecFailed: nvidia-uvm is not loaded"},
		{"which is one failure", Share, []*node{sick("a", noUVM, notReady)}, nil, "skipped: no claim can get a GPU"},
		{"also beside a good node", WholeGPU, []*node{nodeWith("b", h100(1)), sick("a", noUVM, notReady)}, nil, "fail a: no claim can get a GPU: CDISpecFailed: nvidia-uvm is not loaded"},
		{"on which the others run", Share, []*node{sick("a", noUVM, notReady), nodeWith("b", h100(1))}, nil, "b: gpu-00000001"},
		{"no healthy GPU", WholeGPU, []*node{sick("a", unhealthy, tainted("health", noSchedule))}, nil, "fail a: no claim can get a GPU: GPUUnhealthy: Xid 79"},
		{"but another node has one", WholeGPU, []*node{sick("a", unhealthy, tainted("health", noSchedule)), nodeWith("b", h100(1))}, nil, "b: gpu-00000001"},
		{"fenced", WholeGPU, one(h100(1, tainted("device-plugin", noSchedule))), nil, "fail a: no claim can get a GPU: all devices are tainted, the first with device-plugin"},
		{"no plugin", WholeGPU, []*node{newNode(gpuNode("a"), nil, nil)}, nil, "fail a: no claim can get a GPU: the plugin has no pod on the node"},
	} {
		t.Run(test.name, func(t *testing.T) {
			target, row := choose(test.feature, test.nodes, test.used)
			got := strings.TrimSpace(fmt.Sprint(row.Status, " ", row.Node)) + ": " + row.Measured
			if target != nil {
				got = target.node.name + ":"
				for _, d := range target.devices {
					got += " " + d.Name
				}
			}
			if got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestTheShortlistOfALargeClusterHasEveryKindOfNode(t *testing.T) {
	var all []fleet.GPUNode
	for i := range 2000 {
		all = append(all, gpuNode(fmt.Sprintf("n%04d", i)))
	}
	all[1].Status.Migration = fleet.MigrationFenced
	all[2] = gpuNode("n0002", fleet.NoGPUs.Condition(fleet.StageHardware, metav1.ConditionFalse, ""))
	all[1500].Status.Product, all[1500].Status.HealthyGPUs = "T4", 1
	all[1600].Status.DriverVersion = "615.43.02"
	all[1700], all[1800] = gpuNode("n1700", noUVM), gpuNode("n1800", noUVM)
	var got []string
	for _, n := range shortlist(all, usedBy(holding("n0000", "gpu-00000001"))) {
		got = append(got, n.Name)
	}
	if want := []string{"n1700", "n0003", "n1600", "n1500", "n0004", "n0005", "n0006", "n0007"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	want := []string{"Only 8 of the 1999 GPU nodes were considered; name a node to check it.", `Not ready: n1700, n1800; "apportion doctor" says why.`}
	if notes := leftOut(all, 8); !slices.Equal(notes, want) {
		t.Errorf("the notes are %q, want %q", notes, want)
	}
}

func TestANodeIsReadFromItsOwnPluginAndCurrentSlices(t *testing.T) {
	impostor, starting := daemonPod("a", "kubelet-plugin", "plugin"), daemonPod("a", "kubelet-plugin", "plugin")
	impostor.Namespace, impostor.Spec.Containers[0].SecurityContext = "tenant", nil
	starting.Name, starting.Status = "starting", corev1.PodStatus{}
	old, foreign := sliceOf("a", h100(2)), sliceOf("a", h100(3))
	old.Spec.Pool.Generation, foreign.Spec.Driver = 1, "other.example.com"
	n := newNode(gpuNode("a"), append([]corev1.Pod{impostor, starting}, daemonPods("a")...), []resourceapi.ResourceSlice{old, sliceOf("a", h100(1)), old, foreign})
	if n.plugin.Namespace != "system" || n.plugin.Name != "kubelet-plugin-a" || len(n.devices) != 1 || n.devices[0].Name != "gpu-00000001" {
		t.Errorf("the plugin is %s/%s, the devices are %v", n.plugin.Namespace, n.plugin.Name, n.devices)
	}
}
