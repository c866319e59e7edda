package lifecycle

import (
	"context"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"apportion.dev/apportion/build/image"
)

func TestRolloutWithDefaults(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	r := newRelease(t)
	// Two nodes at once is what the default of 10% comes to from 11 nodes on. Only node-a gets a new image at once.
	values := []string{withOperator, "updateStrategy.rollingUpdate.maxUnavailable=2", "operator." + onlyNodeA, "hooks." + onlyNodeA, "webhook." + onlyNodeA}
	_, err := r.upgrade(t, current, values...)
	must(t, err)
	r.awaitPlugins(t, current)
	r.hold(t)
	cpus := r.fill(t, nodeB)

	r.step(t, "a full node starts its plugin late", func(t *testing.T) {
		const late = "apportion.dev/apportion:late"
		pull := func(node string) {
			_, err := r.cluster.Node(node).Exec(t.Context(), "ctr", "--namespace", "k8s.io", "images", "tag", image.DriverName, late)
			must(t, err)
		}
		pull(nodeA)
		r.charts["late"] = r.charts[current]
		_, err := r.upgrade(t, "late", values...)
		must(t, err)

		eventually(t, "the new pods are 15 seconds old", func(ctx context.Context) (bool, error) {
			pods, err := r.plugins(ctx)
			return slices.ContainsFunc(pods, func(pod corev1.Pod) bool {
				return pod.Spec.Containers[0].Image == late && time.Since(pod.CreationTimestamp.Time) > 15*time.Second
			}), err
		})
		pull(nodeB)
		pulled := time.Now()

		r.serves(t, nodeA, nodeB)
		r.awaitPlugins(t, "late")
		if took := time.Since(pulled); took < time.Minute {
			t.Errorf("the trial of a minute ended after %s", took)
		}
		r.awaitFleet(t)
	})

	r.step(t, "workloads use all CPUs", func(t *testing.T) {
		plugin := r.awaitPlugins(t, "late")[nodeB]
		read := func() *corev1.Pod {
			pod, err := r.client.CoreV1().Pods(namespace).Get(t.Context(), plugin, metav1.GetOptions{})
			must(t, err)
			return pod
		}
		before := read()
		r.useWeightsOfV2(t)
		r.useAllCPUs(t, cpus)
		defer r.noFalseHang(t, time.Now())

		// Single probes can time out, because the kernel can leave a pod without a CPU request waiting
		// for seconds. The load outlasts the series of failures that would make the pod unready.
		probe := before.Spec.Containers[0].ReadinessProbe
		untilUnready := time.Duration(probe.FailureThreshold*probe.PeriodSeconds) * time.Second
		for began := time.Now(); time.Since(began) < untilUnready+30*time.Second; {
			started := time.Now()
			r.serves(t, nodeB)
			t.Log("a pod started and terminated in", time.Since(started).Round(time.Second))
		}
		t.Log("failed probes, with those of the trial:", r.kubectl(t, "get", "events", "--namespace", namespace,
			"--field-selector=reason=Unhealthy,involvedObject.name="+plugin, "--output=jsonpath={range .items[*]}{.count} {.message};{end}"))

		// The conditions' times also show a pod that was unready or restarted and has recovered.
		if after := read(); !equality.Semantic.DeepEqual(after.Status.Conditions, before.Status.Conditions) {
			t.Errorf("the plugin did not stay ready: its conditions were %v, and are %v", before.Status.Conditions, after.Status.Conditions)
		}
	})
}

// fill starts the holder train, which requests all CPU that is left on a node. It returns the node's number of CPUs.
func (r *release) fill(t *testing.T, name string) int {
	node, err := r.client.CoreV1().Nodes().Get(t.Context(), name, metav1.GetOptions{})
	must(t, err)
	pods, err := r.client.CoreV1().Pods("").List(t.Context(), metav1.ListOptions{FieldSelector: "spec.nodeName=" + name})
	must(t, err)

	free := node.Status.Allocatable.Cpu()
	for _, pod := range pods.Items {
		free.Sub(resourcehelper.PodRequests(&pod, resourcehelper.PodResourcesOptions{})[corev1.ResourceCPU])
	}

	r.holders["train"] = r.startWithCPU(t, "train", name, free.String())
	return int(node.Status.Capacity.Cpu().Value())
}
