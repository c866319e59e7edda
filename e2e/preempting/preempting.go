// Package preempting runs the operator's preemption on a control plane whose nodes are only objects.
package preempting

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/util/child"
)

// Class is a PriorityClass above the default.
const Class = "urgent"

// Start preempts until the test ends, and cordons GPUs as the nodes' plugins would.
func Start(t *testing.T, central *cluster.Central, flags ...string) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := central.RunKubectl(t.Context(), nil, "create", "priorityclass", Class, "--value=1000")
	must(err)
	program, err := cluster.Program(t.Context(), "apportion-operator")
	must(err)
	log := filepath.Join(t.TempDir(), "operator.log")
	operator, err := child.Start(exec.Command(program, append(flags, "--kubeconfig="+central.Kubeconfig(), "--preemption", "--manage-fleet=false",
		"--lease-namespace=default", "--metrics-address=0", "--health-address=0")...), log)
	must(err)
	client := kubernetes.NewForConfigOrDie(central.Config)
	must(cluster.AwaitPriorityClass(t.Context(), client, Class))
	var plugins sync.WaitGroup
	plugins.Go(func() {
		wait.UntilWithContext(t.Context(), func(ctx context.Context) {
			if err := cordonGPUs(ctx, client); err != nil && ctx.Err() == nil {
				t.Log("cordon GPUs, to be tried again:", err)
			}
		}, 200*time.Millisecond)
	})
	t.Cleanup(func() {
		plugins.Wait()
		if must(operator.Stop(os.Kill)); t.Failed() {
			t.Log(child.Tail(log, 30))
		}
	})
}

func cordonGPUs(ctx context.Context, client kubernetes.Interface) error {
	nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, node := range nodes.Items {
		gpus, _, err := cordon.Wanted(&node, time.Now())
		if err != nil {
			return err
		}
		pool, err := client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + node.Name})
		if err != nil {
			return err
		}
		for _, slice := range pool.Items {
			if !taint(&slice, gpus) {
				continue
			}
			if _, err := client.ResourceV1().ResourceSlices().Update(ctx, &slice, metav1.UpdateOptions{}); err != nil {
				return err
			}
		}
	}
	return nil
}

// taint gives the devices of some GPUs the taint of a cordon, and all others none.
func taint(slice *resourceapi.ResourceSlice, gpus []string) (changed bool) {
	for i := range slice.Spec.Devices {
		d := &slice.Spec.Devices[i]
		wanted := slices.Contains(gpus, deviceset.GPUOf(d.Name))
		if wanted == (len(d.Taints) > 0) {
			continue
		}
		if d.Taints, changed = nil, true; wanted {
			d.Taints = []resourceapi.DeviceTaint{{Key: cordon.TaintKey(slice.Spec.Driver), Effect: resourceapi.DeviceTaintEffectNoSchedule}}
		}
	}
	return changed
}
