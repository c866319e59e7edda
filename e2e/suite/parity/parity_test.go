// Package parity moves a cluster on which NVIDIA's device plugin shares and partitions GPUs to Apportion,
// the way the manual says, and counts the unchanged pods that run before and after. It has tests only.
package parity

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/deviceplugin"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/fleet/convert"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

// Each node has two GPUs with four replicas or partitions each.
const (
	perGPU = 4
	fit    = 2 * perGPU
)

// pool is a node with settings of its own.
type pool struct {
	node, gpus string
	// config is the device plugin's, and resource what pods ask for.
	config   string
	resource corev1.ResourceName
}

const replicas = "resources: [{name: nvidia.com/gpu, replicas: 4}]"

var (
	slicing = pool{"slicing", "t4:2", "{version: v1, sharing: {timeSlicing: {" + replicas + "}}}", deviceplugin.GPU}
	mps     = pool{"mps", "t4:2", "{version: v1, sharing: {mps: {" + replicas + "}}}", deviceplugin.GPU}
	renamed = pool{"renamed", "t4:2", "{version: v1, sharing: {timeSlicing: {renameByDefault: true, " + replicas + "}}}", deviceplugin.SharedGPU}
	single  = pool{"single", "a100-sxm4-40gb:2", "{version: v1, flags: {migStrategy: single}}", deviceplugin.GPU}
	pools   = []pool{slicing, mps, renamed, single}
)

func TestAsManyUnchangedPodsRunAfterTheMigration(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	r := newRig(t, pools)
	r.step(t, "under the device plugin", r.underTheDevicePlugin)
	r.step(t, "preflight and convert give the values to install with", r.install)
	r.step(t, "the migration", r.migrate)
	r.step(t, "pods get what they had", r.podsGetWhatTheyHad)
	r.step(t, "nodes have the labels that they had", r.nodesHaveTheirLabels)
	r.step(t, "pods get their partitions again after a reboot", r.partitionsReturn)
	r.step(t, "replicas wait for the mps container", r.replicasWaitForMPS)
	r.step(t, "apportion check passes on replicas", r.checkPasses)
}

func (r *rig) underTheDevicePlugin(t *testing.T) {
	for _, p := range pools {
		r.createMachine(t, p)
		machine, summary, err := workload.Machine(r.cluster.Node(p.node))
		must(t, err)
		if p.node == single.node {
			r.kubectl(t, "label node "+p.node+" nvidia.com/mig.config=all-1g.10gb")
			for _, gpu := range summary.GPUs {
				for i := range perGPU {
					_, err := machine.CreateMIG(gpu.UUID, "1g.10gb", 2*i)
					must(t, err)
				}
			}
		}
		r.installPrograms(t, p)
		r.discovered[p.node] = r.discover(t, p)
		r.runDevicePlugin(t, p)
		r.deploy(t, p)
	}
	for _, p := range pools {
		r.full(t, p, false)
	}
}

func (r *rig) install(t *testing.T) {
	r.apportion(t, "", "preflight")
	values := r.apportion(t, "", "preflight --output=values")
	files := r.kubectl(t, "get daemonsets,configmaps,nodes --namespace="+nvidia+" --output=yaml")
	var found, converted convert.Values
	must(t, yaml.Unmarshal([]byte(values), &found))
	must(t, yaml.Unmarshal([]byte(r.apportion(t, files, "convert --filename=- --output=values")), &converted))
	if diff := cmp.Diff(found, converted); diff != "" {
		t.Errorf("the values differ (-preflight +convert):\n%s", diff)
	}
	file := filepath.Join(t.TempDir(), "values.yaml")
	must(t, os.WriteFile(file, []byte(values), 0o644))
	if !strings.Contains(values, "claimNamespaces: labeled\n") {
		t.Errorf("beside the device plugin, the values do not restrict claims:\n%s", values)
	}
	must(t, r.cluster.Helm(t.Context(), r.helm, "install", "--create-namespace", "--values="+file,
		// The test cluster's own values would replace preflight's choice. The users' namespace has no label.
		"--set=claimNamespaces=labeled",
		// Only to save time.
		"--set=minReadySeconds=0,webhook.replicas=1"))
	r.awaitMigration(t, "Fenced")
}

func (r *rig) migrate(t *testing.T) {
	r.kubectl(t, "patch gpufleet/default --type=merge --patch", "spec: {migration: {mode: Replace, maxParallel: 4}}")
	r.kubectl(t, "wait --timeout=3m --for=jsonpath={.status.migration}=Draining gpunodes "+slicing.node+" "+renamed.node+" "+single.node)
	for _, p := range pools {
		r.full(t, p, false)
	}
	if state := r.kubectl(t, `get gpunode/mps gpufleet/default --output=jsonpath={..migration}{..conditions[?(@.type=="Degraded")].reason}`); !regexp.MustCompile("^Fenced.*MPSClientsRemain$").MatchString(state) {
		t.Errorf("the node with pods under NVIDIA's MPS does not wait: %s", state)
	}
	r.empty(t, mps)
	r.kubectl(t, "delete pods --all --timeout=3m --namespace="+users)
	r.awaitMigration(t, "Migrated")
	r.fill(t, mps)
	for _, p := range pools {
		r.full(t, p, true)
	}
}

func (r *rig) podsGetWhatTheyHad(t *testing.T) {
	found, err := deviceplugin.GPUsInPods(t.Context(), r.client, users)
	must(t, err)
	if len(found) != 2*len(pools) {
		t.Errorf("%d GPUs are in pods: %v", len(found), found)
	}
	for gpu, pods := range found {
		if len(pods) != perGPU {
			t.Errorf("%s is in the pods %v, want %d", gpu, pods, perGPU)
		}
	}
	for _, p := range pools {
		pod := r.full(t, p, true)[0].Name
		sees := r.kubectl(t, "exec --namespace="+users+" "+pod+" -- sh -c", "nvidia-smi -L; env")
		// A T4 has 15360 MiB.
		for text, want := range map[string]bool{
			"CUDA_MPS_ACTIVE_THREAD_PERCENTAGE=25\n":     p.node == mps.node,
			"CUDA_MPS_PINNED_DEVICE_MEM_LIMIT=0=3728M\n": p.node == mps.node,
			"1g.10gb": p.node == single.node,
		} {
			if strings.Contains(sees, text) != want {
				t.Errorf("pod %s has %q: %t, want %t\n%s", pod, text, !want, want, sees)
			}
		}
		if owners := r.apportion(t, "", "owners --all-namespaces --node="+p.node); !strings.Contains(owners, pod) {
			t.Errorf("pod %s owns nothing", pod)
		}
	}
}

func (r *rig) nodesHaveTheirLabels(t *testing.T) {
	for _, p := range pools {
		node, err := r.client.CoreV1().Nodes().Get(t.Context(), p.node, metav1.GetOptions{})
		must(t, err)
		if len(r.discovered[p.node]) < 15 {
			t.Errorf("GPU Feature Discovery gave node %s only %v", p.node, r.discovered[p.node])
		}
		for key, want := range r.discovered[p.node] {
			if got := node.Labels[key]; got != want {
				t.Errorf("node %s has the label %s=%q, want %q", p.node, key, got, want)
			}
		}
	}
}

// partitionsReturn reboots the node, which takes its partitions away. The MIG Manager is off by now.
func (r *rig) partitionsReturn(t *testing.T) {
	before, node := r.full(t, single, true), r.cluster.Node(single.node)
	machine, summary, err := workload.Machine(node)
	must(t, err)
	must(t, node.PowerOff(t.Context()))
	for _, gpu := range summary.GPUs {
		must(t, machine.DestroyMIG(gpu.UUID, "all"))
	}
	must(t, node.Reboot(t.Context()))
	for _, old := range before {
		r.awaitRunning(t, old.Name, cluster.Restarts(&old)+1)
		if sees := r.kubectl(t, "exec --namespace="+users+" "+old.Name+" -- nvidia-smi -L"); strings.Count(sees, "MIG 1g.10gb") != 1 {
			t.Errorf("pod %s sees %s", old.Name, sees)
		}
	}
	r.empty(t, single)
	r.fill(t, single)
	r.full(t, single, true)
}

// Replica pods started without MPS, and without limits for their whole life.
func (r *rig) replicasWaitForMPS(t *testing.T) {
	r.empty(t, mps)
	// The next supervisor waits for the lock, as it does for a predecessor in an update.
	node := r.cluster.Node(mps.node)
	must(t, node.Signal(t.Context(), "TERM", "apportion-mps"))
	lock, err := atomicfile.Lock(t.Context(), node.BackingPath("/var/lib/kubelet/plugins/gpu.apportion.dev/mps/lock"), func() error { return nil })
	must(t, err)
	r.fill(t, mps)
	must(t, cluster.Eventually(t.Context(), "all replicas are refused", func(context.Context) (bool, error) {
		refused := r.kubectl(t, "get events --field-selector=reason=FailedPrepareDynamicResources --namespace="+users)
		return strings.Count(refused, "apportion-mps is not running") >= fit, fmt.Errorf("the Events are %s", refused)
	}))
	if running := r.kubectl(t, "get pods --field-selector=status.phase=Running --output=name --selector=pool=mps --namespace="+users); running != "" {
		t.Errorf("without MPS these run: %s", running)
	}
	must(t, lock.Close())
	for _, pod := range r.full(t, mps, true) {
		if got := r.kubectl(t, "exec --namespace="+users+" "+pod.Name+" -- sh -c", "echo $CUDA_MPS_ACTIVE_THREAD_PERCENTAGE; ls $CUDA_MPS_PIPE_DIRECTORY/control"); got != "25\n/tmp/nvidia-mps/control\n" {
			t.Errorf("pod %s has %q", pod.Name, got)
		}
	}
}

func (r *rig) checkPasses(t *testing.T) {
	for _, p := range []pool{slicing, mps} {
		r.empty(t, p)
		if report := r.apportion(t, "", "check "+p.node); !regexp.MustCompile(`(?m)^gpu +pass `).MatchString(report) {
			t.Errorf("the check did not try a GPU of %s", p.node)
		}
	}
}
