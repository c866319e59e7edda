package provisioner

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/kwok"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
)

// TestMarks runs the provisioner as default values do, with a clock that can be set forward.
func TestMarks(t *testing.T) {
	r := kwok.NewWith(t, kwok.Options{
		Defaults: true, Program: "./pkg/plan/provision/controller/testdata/apportion-provisioner", Devices: taintByLabel,
	})
	for _, test := range []struct {
		name string
		run  func(kwok.Rig)
	}{{"a dead node", deadNode}, {"replacements", replacements}, {"the chart's pod", chartsPod}} {
		t.Run(test.name, func(t *testing.T) {
			r.T = t
			test.run(r)
		})
	}
}

// taintByLabel gives all devices of a node the taint that its label "gpus" calls for.
func taintByLabel(node *corev1.Node, template allocator.Template) allocator.Template {
	key := map[string]string{"fenced": "gpu.apportion.dev/device-plugin", "unhealthy": "gpu.apportion.dev/health"}[node.Labels["gpus"]]
	if key == "" {
		return template
	}

	template.Slices = slices.Clone(template.Slices)
	for i := range template.Slices {
		devices := slices.Clone(template.Slices[i].Devices)
		for j := range devices {
			devices[j].Taints = []resourceapi.DeviceTaint{{Key: key, Effect: resourceapi.DeviceTaintEffectNoSchedule}}
		}
		template.Slices[i].Devices = devices
	}
	return template
}

// startMarking starts a provisioner whose clock is ahead, and returns a function that stops it.
func startMarking(r kwok.Rig, ahead time.Duration) (stop func()) {
	clock := filepath.Join(r.TempDir(), "ahead")
	r.Must(os.WriteFile(clock, []byte(ahead.String()), 0o600))
	process := r.StartProvisioner(kwok.Direct, "--initialize-only", "--ahead="+clock)
	return func() { r.Must(process.Stop(os.Kill)) }
}

// ownSpace has a NodePool from which Karpenter itself launches one instance type, and never consolidates.
func ownSpace(r kwok.Rig, name, instanceType string) kwok.Space {
	s := r.NewNamespace(name)
	createPool(r, name, "", "", fmt.Sprintf(`{key: case, operator: In, values: [%s]}, {key: node.kubernetes.io/instance-type, operator: In, values: [%s]}`, name, instanceType))
	r.Kubectl("", "patch", "nodepool", name, "--type=merge", "-p", "spec: {disruption: {consolidateAfter: Never}}")
	return s
}

// countedPod requests one nvidia.com/gpu.
func countedPod(s kwok.Space, name string) *corev1.Pod {
	pod := s.Pod(name, "")
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("1")}
	return pod
}

func markedNodes(s kwok.Space) []string {
	return strings.Fields(s.Kubectl("", "get", "nodes", "-l", "case="+s.Name+","+karpenterv1.InitializedLabel, "-o", "jsonpath={.items[*].metadata.name}"))
}

// hang does what the node lifecycle controller does when a kubelet has stopped reporting.
func hang(r kwok.Rig, node string) {
	status := fmt.Sprintf(`status: {conditions: [{type: Ready, status: Unknown, lastTransitionTime: %q}]}`, time.Now().Format(time.RFC3339))
	r.Kubectl("", "patch", "node", node, "--subresource=status", "--type=merge", "-p", status)
	r.Kubectl("", "taint", "node", node, corev1.TaintNodeUnreachable+":NoSchedule", corev1.TaintNodeUnreachable+":NoExecute")
}

// untilReason waits until Karpenter gives a reason why a node is not initialized.
func untilReason(r kwok.Rig, selector, reason string) {
	r.Until("Karpenter says "+reason+" of "+selector, func() (bool, any) {
		got := r.Kubectl("", "get", "nodeclaims", "-l", selector, "-o", `jsonpath={.items[*].status.conditions[?(@.type=="Initialized")].reason}`)
		return got == reason, got
	})
}

// Each node has four GPUs, of which a pod holds one.
func deadNode(r kwok.Rig) {
	dead, alive := ownSpace(r, "dead", "g6.12xlarge"), ownSpace(r, "alive", "g6.12xlarge")
	dead.Create(countedPod(dead, "first"))
	alive.Create(countedPod(alive, "first"))
	dead.UntilPods(1)
	alive.UntilPods(1)

	hang(r, dead.Pods()[0].Spec.NodeName)
	untilReason(r, "case=dead", "NodeNotReady")
	dead.Create(countedPod(dead, "second"))
	r.Until("Karpenter plans the second pod onto the dead node", func() (bool, any) {
		events := r.Kubectl("", "events", "-n", dead.Name, "--for=pod/second")
		return strings.Contains(events, "node/"+dead.Pods()[0].Spec.NodeName), events
	})
	r.Log("Karpenter has planned the second pod onto the dead node")

	startMarking(r, 2*time.Hour)
	dead.UntilPods(2)
	if marked := markedNodes(alive); len(marked) > 0 {
		r.Errorf("%s is marked, although it works and a pod holds its GPU", marked)
	}
}

// In each pool a busy node drifts. Karpenter drains it as soon as its replacement is marked.
func replacements(r kwok.Rig) {
	spaces := map[string]kwok.Space{}
	for _, name := range []string{"healthy", "fenced", "unhealthy", "ruled", "dies"} {
		s := ownSpace(r, name, "g6.4xlarge")
		s.Create(countedPod(s, "first"))
		spaces[name] = s
	}

	// Only a node that was idle once is marked, and so can drift.
	for _, s := range spaces {
		s.UntilPods(1)
		s.DeletePods()
	}
	stop := startMarking(r, 0)
	working := map[string]string{}
	for name, s := range spaces {
		r.Until("the node of "+name+" is marked", func() (bool, any) { return len(markedNodes(s)) == 1, nil })
		replicate(s, countedPod(s, ""), 1)
		r.Cleanup(func() { r.Kubectl("", "delete", "replicaset", "-n", name, "serve") })
		s.UntilPods(1)
		working[name] = s.Pods()[0].Spec.NodeName
	}
	stop()

	for name := range spaces {
		r.Kubectl("", "patch", "nodepool", name, "--type=merge", "-p", "spec: {template: {metadata: {labels: {gpus: "+name+"}}}}")
	}
	for name := range spaces {
		untilReason(r, "gpus="+name, karpenterv1.ResourceNotRegistered)
	}
	hang(r, r.NodeClaims("gpus=dies")[0].Status.NodeName)
	untilReason(r, "gpus=dies", "NodeNotReady")
	r.Kubectl(fmt.Sprintf(`{apiVersion: resource.k8s.io/v1, kind: DeviceTaintRule, metadata: {name: burn-in},
  spec: {deviceSelector: {pool: %s}, taint: {key: example.com/burn-in, effect: NoSchedule}}}`, r.NodeClaims("gpus=ruled")[0].Status.NodeName), "create", "-f", "-")

	// Karpenter may still wait for a replacement of this age.
	startMarking(r, 55*time.Minute)
	healthy := spaces["healthy"]
	r.Until("the pod has moved to the healthy replacement", func() (bool, any) {
		pods := healthy.Pods()
		return len(pods) == 1 && pods[0].Spec.NodeName == r.NodeClaims("gpus=healthy")[0].Status.NodeName, len(pods)
	})

	for _, name := range []string{"fenced", "unhealthy", "ruled", "dies"} {
		s := spaces[name]
		if marked := markedNodes(s); !slices.Equal(marked, []string{working[name]}) {
			r.Errorf("%s: %q are marked, want only the working node %s", name, marked, working[name])
		}
		if pods := s.Pods(); len(pods) != 1 || pods[0].Spec.NodeName != working[name] {
			r.Errorf("%s: the pod has left the working node", name)
		}
	}
}

// The node "system" has 300Mi, and a GPU node has room to spare.
func chartsPod(r kwok.Rig) {
	s := r.NewNamespace("placed")
	addNode := func(name, labels, taints, memory string) {
		r.Kubectl(fmt.Sprintf(`{apiVersion: v1, kind: Node, metadata: {name: %s, labels: {case: placed, kubernetes.io/os: linux, %s}}, spec: {taints: [%s]},
  status: {capacity: {cpu: 2, memory: %s, pods: 9}}}`, name, labels, taints, memory), "create", "-f", "-")
	}
	deployment, err := r.Client.AppsV1().Deployments("default").Get(r.Context(), "apportion-provisioner", metav1.GetOptions{})
	r.Must(err)
	place := func(name string) {
		pod := &corev1.Pod{Name: name, Spec: *deployment.Spec.Template.Spec.DeepCopy()}
		pod.Spec.TerminationGracePeriodSeconds = new(int64(0))
		pod.Spec.NodeSelector["case"] = s.Name
		s.Create(pod)
	}
	wantOn := func(node string) {
		r.Helper()
		place("marker")
		s.UntilPods(1)
		if got := s.Pods()[0].Spec.NodeName; got != node {
			r.Errorf("the pod is on node %s, want %s", got, node)
		}
		s.DeletePods()
	}

	// Karpenter would otherwise launch a node for a pod that waits.
	r.Kubectl("", "delete", "nodepool", "stock")
	addNode("system", "", "", "300Mi")
	addNode("labeled-gpus", `nvidia.com/gpu.present: "true"`, "{key: nvidia.com/gpu, effect: NoSchedule}", "64Gi")
	wantOn("system")
	addNode("karpenters-gpus", "karpenter.sh/nodepool: gpus", "{key: nvidia.com/gpu, effect: NoSchedule}", "64Gi")
	wantOn("system")

	r.Kubectl("", "delete", "node", "karpenters-gpus")
	r.Kubectl("", "cordon", "system")
	wantOn("labeled-gpus")

	r.Kubectl("", "delete", "node", "labeled-gpus")
	r.Kubectl("", "uncordon", "system")
	tenant := s.Pod("tenant", "")
	tenant.Spec.Containers[0].Resources.Requests = corev1.ResourceList{"memory": resource.MustParse("250Mi")}
	s.Create(tenant)
	s.UntilPods(1)
	place("marker")
	s.Event("FailedScheduling", "No preemption victims found")
}
