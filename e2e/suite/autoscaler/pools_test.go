package autoscaler

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	testcloud "sigs.k8s.io/cluster-autoscaler/pkg/cloudprovider/test"
	autoscaling "sigs.k8s.io/cluster-autoscaler/pkg/context"
	"sigs.k8s.io/cluster-autoscaler/pkg/processors/customresources"
	"sigs.k8s.io/cluster-autoscaler/pkg/simulator/framework"
	"sigs.k8s.io/cluster-autoscaler/pkg/simulator/utilization"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

// oneTemplate is a registry whose node groups all have one template.
type oneTemplate struct {
	autoscaling.TemplateNodeInfoRegistry
	template *framework.NodeInfo
}

func (o oneTemplate) GetNodeInfo(string) (*framework.NodeInfo, bool) { return o.template, true }

// isReady says whether a node counts as ready in a group whose template was made of another node.
func (l loop) isReady(node, template string) bool {
	info, err := l.snapshot.GetNodeInfo(node)
	l.Must(err)
	seen, err := l.snapshot.GetNodeInfo(template)
	l.Must(err)

	cloud := testcloud.NewTestCloudProviderBuilder().Build()
	cloud.AddNodeGroup("group", 1, 10, 2)
	cloud.AddNode("group", info.Node())
	nodes := []*corev1.Node{info.Node()}
	_, ready := customresources.NewDraCustomResourcesProcessor().FilterOutNodesWithUnreadyResources(l.Context(),
		&autoscaling.AutoscalingContext{CloudProvider: cloud, TemplateNodeInfoRegistry: oneTemplate{template: seen}}, nodes, nodes, l.snapshot.DraSnapshot(), nil)
	return len(ready) == 1
}

func (l loop) utilization(node string) float64 {
	info, err := l.snapshot.GetNodeInfo(node)
	l.Must(err)
	used, err := utilization.Calculate(l.Context(), info, false, false, true, nil, time.Now())
	l.Must(err)
	return used.Utilization
}

func TestWhatClusterAutoscalerMakesOfAPool(t *testing.T) {
	gpus := map[string]string{"gpus": "true"}
	r := shell.Start(t, "ca-pools", cluster.NodeSpec{Name: "works", FakeGPUs: "t4:1", Labels: gpus}, cluster.NodeSpec{Name: "late", FakeGPUs: "t4:1", Labels: gpus}, cluster.NodeSpec{Name: "cpu"})
	r.Do("kubectl create configmap -n kube-system cluster-autoscaler-status")

	r.Must(r.Cluster.LoadDriver(t.Context()))
	r.CreateMachine(cluster.NodeSpec{Name: "late", FakeGPUs: "t4:1"})
	r.Must(r.Machine("late").SetDriverVersion("none"))
	values := map[string]any{"fake": map[string]any{"enabled": true, "gpus": "works=t4:1;late=t4:1"}}
	r.Must(r.Cluster.ApplyChart(t.Context(), values))

	r.Step("a node that waits for its driver is not ready", func(r shell.Rig) {
		r.Await("^Ready$", "kubectl get gpunode works -o jsonpath={.status.stage}")
		r.Await("^DriverUnusable/True$", `kubectl get gpunode late -o jsonpath={.status.blockedBy}/{.status.conditions[?(@.type=="Slices")].status}`)
		if l := look(r); l.isReady("late", "works") || !l.isReady("works", "works") {
			r.Error("only the node with an NVIDIA driver should be ready")
		}

		r.Must(r.Machine("late").SetDriverVersion("580.95.05"))
		r.Must(cluster.Eventually(r.Context(), "the node is ready with its driver", func(context.Context) (bool, error) {
			return look(r).isReady("late", "works"), nil
		}))
	})

	r.Step("a node without GPUs counts by its CPUs", func(r shell.Rig) {
		cpus := r.Do("kubectl get node cpu -o jsonpath={.status.allocatable.cpu}")
		r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: busy, namespace: default}, spec: {nodeName: cpu,
			containers: [{name: main, image: %q, command: [sleep, 1d], resources: {requests: {cpu: 1}}}]}}`, cluster.BusyboxImage)
		r.Await("Running", "kubectl get pod busy")
		r.Await("^NoGPUs/True$", `kubectl get gpunode cpu -o jsonpath={.status.blockedBy}/{.status.conditions[?(@.type=="Slices")].status}`)
		r.Await("^$", "kubectl get resourceslices -o name --field-selector spec.nodeName=cpu")
		if used := fmt.Sprint(1 / look(r).utilization("cpu")); used != cpus {
			r.Errorf("the pod takes one of %s CPUs, want of %s", used, cpus)
		}
		if said, _ := r.Try("apportion doctor"); strings.Contains(said, "cluster-autoscaler") {
			r.Errorf("doctor warns: %s", said)
		}
	})
}
