package suite

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

var must = shell.Must

// wantFence waits until the devices of exactly these GPUs have the fence's taint, with the value.
func wantFence(t *testing.T, n *cluster.Node, value string, fenced ...fakegpu.GPUSummary) {
	t.Helper()
	waitPublished(t, n.Name, fmt.Sprintf("%d GPUs with the taint %q", len(fenced), value), func(devices []resourceapi.Device) error {
		if len(devices) == 0 {
			return fmt.Errorf("no devices")
		}
		for _, d := range devices {
			got, want := "", ""
			for _, taint := range d.Taints {
				if taint.Key == driverName+"/device-plugin" {
					got = taint.Value
				}
			}
			if slices.ContainsFunc(fenced, func(g fakegpu.GPUSummary) bool { return g.UUID == cmp.Or(text(d, "parentUUID"), text(d, "uuid")) }) {
				want = value
			}
			if got != want {
				return fmt.Errorf("%s has %q, want %q", d.Name, got, want)
			}
		}
		return nil
	})
}

// wantNothingOffered waits until the node publishes no device without a taint.
func wantNothingOffered(t *testing.T, n *cluster.Node) {
	t.Helper()
	waitPublished(t, n.Name, "no device without a taint", func(devices []resourceapi.Device) error {
		if free := len(devices) - len(tainted(devices)); free > 0 {
			return fmt.Errorf("%d have none", free)
		}
		return nil
	})
}

// wantNodeEvent waits for an Event about a node that contains a text, and logs it.
func wantNodeEvent(t *testing.T, n *cluster.Node, reason, text string) {
	t.Helper()
	waitFor(t, fmt.Sprintf("an Event %s with %q", reason, text), func(ctx context.Context) (bool, error) {
		events, err := client.CoreV1().Events("").List(ctx, metav1.ListOptions{FieldSelector: "involvedObject.name=" + n.Name + ",reason=" + reason})
		if err != nil {
			return false, err
		}
		for _, e := range events.Items {
			if strings.Contains(e.Message, text) {
				t.Logf("Event %s: %s", reason, e.Message)
				return true, nil
			}
		}
		return false, nil
	})
}

// A node goes from the device plugin to claims. On the way its allocatable drops to 0 for each
// reason that it can, while pods wait that would take any GPU.
func TestBesideADevicePluginNoGPUIsInTwoPods(t *testing.T) {
	needs(t, taintsGate, extendedGate)
	n, machine := node(t, "node-a")
	g := gpus(t, machine, h100)
	mig, err := machine.CreateMIG(g[2].UUID, "3g.40gb", 0)
	must(t, err)
	defer func() {
		must(t, machine.DestroyMIG(g[2].UUID, mig))
		must(t, machine.SetMIGMode(g[2].UUID, false))
	}()
	s := newSpace(t)
	s.neverInTwoPods()
	s.runDevicePlugin(n, offer(gpuResource, g[0].UUID, g[0]), offer("nvidia.com/mig-3g.40gb", mig, g[2]),
		offer("nvidia.com/gpu.shared", g[1].UUID+"::0", g[1]), offer("nvidia.com/gpu.shared", g[1].UUID+"::1", g[1]))
	byHand := withHostPaths(on(n, podWith("by-hand")), machineDir)
	byHand.Spec.Containers[0].Image = image.DriverName
	byHand.Spec.Containers[0].Command = []string{"sh", "-c", fmt.Sprintf("mknod %s c 195 %d && exec apportion fake allocate --machine %s --gpu %s --hold 1Gi",
		deviceNode(g[3]), g[3].Minor, machineDir, g[3].UUID)}
	s.run(on(n, usesResource("old-gpu", gpuResource)), usesResource("old-replica", "nvidia.com/gpu.shared"), usesResource("old-mig", "nvidia.com/mig-3g.40gb"), byHand)
	wantFence(t, n, "active", g...)
	wantNodeEvent(t, n, "Fenced", "device plugin")

	s.template("any", asks(request("gpu", wholeOf(""))))
	tolerant := wholeOf(is("uuid", g[0].UUID))
	tolerant.Tolerations = []resourceapi.DeviceToleration{{Operator: resourceapi.DeviceTolerationOpExists}}
	s.template("tolerant", asks(request("gpu", tolerant)))
	s.start(on(n, usesTemplate("new-claim", "any")), on(n, usesResource("new-gpu", gpuResource)), usesTemplate("tolerant", "tolerant"))
	s.wantEvent("tolerant", failedPrepare, "held without a claim by another pod")
	s.deletePods("tolerant")
	stillFenced := func(after string) {
		t.Helper()
		wantFence(t, n, "active", g...)
		s.pending("new-claim")
		s.pending("new-gpu")
		t.Log("still fenced after", after)
	}

	must(t, n.RestartKubelet(t.Context()))
	waitFor(t, "the device plugin is started again", func(context.Context) (bool, error) { return restarts(s.pod(devicePlugin)) > 0, nil })
	wantAllocatable(t, n, 1)
	stillFenced("a restart of the kubelet")

	before := pluginPod(t, n)
	must(t, n.StopKubelet(t.Context()))
	must(t, client.CoreV1().Nodes().Delete(t.Context(), n.Name, metav1.DeleteOptions{}))
	must(t, n.StartKubelet(t.Context()))
	pluginIsBack(t, n, before)
	wantAllocatable(t, n, 1)
	stillFenced("the Node was made again")

	must(t, n.Signal(t.Context(), "USR1", devicePlugin))
	wantAllocatable(t, n, 0)
	stillFenced("all devices became unhealthy")

	s.deletePods(devicePlugin)
	wantFence(t, n, "held", g[:4]...)
	wantNodeEvent(t, n, "Draining", s.name+"/by-hand")
	s.running("new-claim")
	s.running("new-gpu")
	found, err := s.gpusInPods(t.Context())
	if must(t, err); len(found) != 6 {
		t.Errorf("four old pods and two new ones have %v", found)
	}
	s.deletePods("old-replica", "by-hand")
	wantFence(t, n, "held", g[0], g[2])
	s.deletePods("old-gpu", "old-mig")
	wantFence(t, n, "")
	wantNodeEvent(t, n, "Migrated", "all GPUs")
}

// This is what the fence is for. It also shows that the test above can fail.
func TestWithoutTheFenceADevicePluginsGPUIsInTwoPods(t *testing.T) {
	slow(t)
	needs(t, extendedGate)
	t.Cleanup(func() { must(t, theCluster.InstallDriver(context.Background(), nil)) })
	must(t, theCluster.InstallDriver(t.Context(), map[string]any{"fence": map[string]any{"enabled": false}}))
	n, machine := node(t, "node-b")
	first := gpus(t, machine, a100)[0]
	s := newSpace(t)
	s.runDevicePlugin(n, offer(gpuResource, first.UUID, first))
	s.run(on(n, usesResource("old", gpuResource)))
	s.deletePods(devicePlugin)
	wantAllocatable(t, n, 0)
	s.run(on(n, usesResource("new", gpuResource)))
	found, err := s.gpusInPods(t.Context())
	if must(t, err); !found[n.Name+":"+deviceNode(first)].Equal(sets.New("old", "new")) {
		t.Errorf("the pods have %v", found)
	}
}
