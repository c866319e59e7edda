// Package gpuoperator follows the guides to migration and NVIDIA driver upgrades, beside an imitation of
// NVIDIA's GPU Operator. The imitation follows the source of its version 26.7.0 and of its driver manager.
package gpuoperator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/deviceplugin"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
)

const (
	deploy = "nvidia.com/gpu.deploy."
	state  = "nvidia.com/gpu-driver-upgrade-state"
	skip   = "nvidia.com/gpu-driver-upgrade.skip"
	paused = "paused-for-driver-upgrade"
	// discovered is the label that Node Feature Discovery gives a node with NVIDIA GPUs.
	discovered = "feature.node.kubernetes.io/pci-10de.present"
)

// Each mode has its own labels, and removes those of the other.
var (
	policyMode = []string{"device-plugin", "operator-validator", "mig-manager", "client"}
	draMode    = []string{"dra-driver", "dra-validator"}
)

// nvidia is the GPU Operator. It acts when the test calls it. Like the real one, it does not notice that
// a label of a Node was removed.
type nvidia struct{ shell.Rig }

func installNVIDIA(r shell.Rig) nvidia {
	r.Apply(`{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: clusterpolicies.nvidia.com},
		spec: {group: nvidia.com, scope: Cluster, names: {plural: clusterpolicies, kind: ClusterPolicy},
		versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`)
	r.Await("condition met", "kubectl wait --for=condition=Established crd/clusterpolicies.nvidia.com")

	n := nvidia{r}
	n.Do("kubectl label nodes --all --overwrite nvidia.com/gpu.present=true " + discovered + "=true")
	n.changeMode(draMode, policyMode)
	return n
}

func (n nvidia) changeMode(from, to []string) {
	n.Do("kubectl label nodes --all " + deploy + strings.Join(from, "- "+deploy) + "-")
	n.labelNodes(to)
}

// labelNodes sets the missing labels of a mode, and respects any value. It clears them on a node that
// Node Feature Discovery has not labeled yet.
func (n nvidia) labelNodes(mode []string) {
	for _, component := range mode {
		label := deploy + component
		n.Do("kubectl label nodes --selector=!" + discovered + " " + label + "-")
		n.Do("kubectl label nodes --overwrite --selector=" + discovered + ",!" + label + " " + label + "=true")
	}
}

// configure writes the ClusterPolicy, and acts on it.
func (n nvidia) configure(settings string) {
	spec, err := yaml.YAMLToJSON([]byte(settings))
	n.Must(err)
	n.Apply(`{apiVersion: nvidia.com/v1, kind: ClusterPolicy, metadata: {name: policy}, spec: %s}`, spec)
	n.reconcile()
}

// reconcile runs the device plugin unless the ClusterPolicy disables it.
func (n nvidia) reconcile() {
	if n.Do("kubectl get clusterpolicy policy -o jsonpath={.spec.driver.upgradePolicy.autoUpgrade}") == "true" {
		n.Do("kubectl label nodes --all --overwrite " + state + "=upgrade-done")
	} else {
		n.Do("kubectl label nodes --all " + state + "-")
	}

	n.Do("kubectl delete daemonsets --all")
	if n.Do("kubectl get clusterpolicy policy -o jsonpath={.spec.devicePlugin.enabled}") == "false" {
		return
	}
	for _, node := range n.Cluster.Nodes() {
		_, machine, err := workload.Machine(node)
		n.Must(err)
		set, err := deviceplugin.DaemonSet(n.Context(), node, deviceplugin.Whole(deviceplugin.GPU, machine.GPUs...)...)
		n.Must(err)

		set.Spec.Template.Spec.Affinity = nil
		set.Spec.Template.Spec.NodeSelector[deploy+"device-plugin"] = "true"
		_, err = n.Client.AppsV1().DaemonSets("default").Create(n.Context(), set, metav1.CreateOptions{})
		n.Must(err)
	}
}

func (n nvidia) node(name string) *corev1.Node {
	node, err := n.Client.CoreV1().Nodes().Get(n.Context(), name, metav1.GetOptions{})
	n.Must(err)
	return node
}

func (n nvidia) setState(node, value string) {
	n.Do("kubectl label node --overwrite " + node + " " + state + "=" + value)
}

// asksForGPU selects the pods that each version evicts.
func asksForGPU(pod *corev1.Pod) bool {
	_, asks := pod.Spec.Containers[0].Resources.Limits[deviceplugin.GPU]
	return asks
}

// asksOrClaims selects those that 26.7 evicts if the DRA driver has NVIDIA's name.
func asksOrClaims(pod *corev1.Pod) bool { return asksForGPU(pod) || len(pod.Spec.ResourceClaims) > 0 }

// upgrade is an automatic upgrade. It keeps a cordon that it finds.
func (n nvidia) upgrade(node, version string, evicts func(*corev1.Pod) bool) {
	before := n.node(node)
	if before.Labels[skip] == "true" {
		n.Fatalf("%s gets no upgrade, because it has the label %s", node, skip)
	}
	n.Do("kubectl cordon " + node)
	list := func() []corev1.Pod {
		pods, err := n.Client.CoreV1().Pods("default").List(n.Context(), metav1.ListOptions{FieldSelector: "spec.nodeName=" + node})
		n.Must(err)
		return slices.DeleteFunc(pods.Items, func(pod corev1.Pod) bool { return !evicts(&pod) || pod.DeletionTimestamp != nil })
	}

	// The real one also lists the pods twice. The pause gives a second evictor the time to come in between.
	counted := len(list())
	n.setState(node, "pod-deletion-required")
	time.Sleep(3 * time.Second)
	pods := list()
	if len(pods) != counted {
		n.Fatalf("%s is upgrade-failed: it had %d GPU pods, and then %d", node, counted, len(pods))
	}

	for _, pod := range pods {
		eviction := &policyv1.Eviction{Name: pod.Name}
		if err := n.Client.CoreV1().Pods("default").EvictV1(n.Context(), eviction); !apierrors.IsNotFound(err) {
			n.Must(err)
		}
	}

	n.setState(node, "pod-restart-required")
	n.restartDriver(node, version)
	n.setState(node, "upgrade-done")
	if !before.Spec.Unschedulable {
		n.Do("kubectl uncordon " + node)
	}
}

// restartDriver is what a new driver pod does. It pauses only the labels that are true.
func (n nvidia) restartDriver(node, version string) {
	n.relabel(node, "true", paused)
	replaceDriver(n.Rig, node, version)
	n.relabel(node, paused, "true")
	n.Await(version+" +Ready", "apportion doctor "+node)
}

func (n nvidia) relabel(node, from, to string) {
	command := "kubectl label node --overwrite " + node
	for key, value := range n.node(node).Labels {
		if strings.HasPrefix(key, deploy) && value == from {
			command += " " + key + "=" + to
		}
	}
	n.Do(command)
}

func replaceDriver(r shell.Rig, node, version string) {
	r.Must(cluster.Eventually(r.Context(), "the driver of "+node+" is unloaded", func(context.Context) (bool, error) {
		err := unload(r, node)
		return err == nil, err
	}))
	r.Must(r.Machine(node).SetDriverVersion(version))
}

var errInUse = errors.New("the driver is in use")

// unload takes each container with a GPU for a user of the driver, although the tests' pods only sleep.
func unload(r shell.Rig, node string) error {
	gpus, err := deviceplugin.GPUsInPods(r.Context(), r.Client, "default")
	r.Must(err)
	for gpu, pods := range gpus {
		if strings.HasPrefix(gpu, node+":") {
			return fmt.Errorf("%w by %v", errInUse, pods)
		}
	}
	return r.Machine(node).SetDriverVersion("none")
}
