// Package lifecycle takes one Helm release from its installation to its removal, while pods hold
// GPUs on both nodes. It has tests only.
package lifecycle

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

const (
	// current is the tag of this tree's image.
	current = "current"

	namespace = cluster.DriverNamespace
	nodeA     = "node-a"
	nodeB     = "node-b"
)

// baseValues is the flag with the values that each revision of a chart has, unless a later flag overrides them.
const baseValues = "--set=image.pullPolicy=Never,webhook.replicas=1,fake.enabled=true,fake.gpus=h100-sxm5-80gb:8,claimNamespaces=all"

// release is the Helm release on a cluster of its own.
type release struct {
	cluster *cluster.Cluster
	client  kubernetes.Interface
	program string
	// charts has the chart's directory for each image tag.
	charts map[string]string
	// holders are the pods that must outlive every change.
	holders map[string]types.UID
	// kills counts how often the test itself has killed a holder's container.
	kills map[types.UID]int
	pods  int
}

var must = shell.Must

func eventually(t *testing.T, what string, f func(context.Context) (bool, error)) {
	t.Helper()
	must(t, cluster.Eventually(t.Context(), what, f))
}

func newRelease(t *testing.T) *release { return newReleaseWith(t, nil) }

func newReleaseWith(t *testing.T, gates map[string]bool, nodes ...cluster.NodeSpec) *release {
	options := cluster.OptionsForTests("helm", os.Stderr)
	options.FeatureGates = gates
	options.Nodes = nodes
	c, err := cluster.Up(t.Context(), options)
	must(t, err)
	t.Cleanup(func() { must(t, c.Down(context.WithoutCancel(t.Context()))) })
	r := &release{cluster: c, charts: map[string]string{}, kills: map[types.UID]int{}}
	r.client, err = c.Client()
	must(t, err)
	r.program, err = c.HelmProgram(t.Context())
	must(t, err)
	source, err := image.FindRepository()
	must(t, err)
	must(t, c.LoadDriver(t.Context()))
	r.tag(t, source, current)
	return r
}

// tag names the image that was loaded last on all nodes, which is that of a source tree.
func (r *release) tag(t *testing.T, source, tag string) {
	for _, node := range r.cluster.Nodes() {
		_, err := node.Exec(t.Context(), "ctr", "--namespace", "k8s.io", "images", "tag", "--force", image.DriverName, "apportion.dev/apportion:"+tag)
		must(t, err)
	}
	r.charts[tag] = filepath.Join(source, "deployments", "helm", "apportion")
}

// loadPrevious takes a release's source from Git. Its commit is the tag of its image.
func (r *release) loadPrevious(t *testing.T, previous string) {
	source := t.TempDir()
	tar, err := r.cluster.BuildRelease(t.Context(), previous, source)
	must(t, err)
	must(t, r.cluster.LoadImage(t.Context(), tar))
	r.tag(t, source, previous)
}

func (r *release) helmCommand(t *testing.T, verb string, arguments ...string) *exec.Cmd {
	t.Helper()
	t.Log(time.Now().Format(time.TimeOnly), "helm", verb, arguments)
	cmd := exec.CommandContext(t.Context(), r.program, slices.Concat(
		[]string{verb, cluster.DriverRelease}, arguments, []string{"--namespace", namespace, "--kubeconfig", r.cluster.Kubeconfig()})...)
	cmd.Env = append(os.Environ(), "NO_PROXY=*", "no_proxy=*")
	return cmd
}

// helm returns all that Helm printed.
func (r *release) helm(t *testing.T, verb string, arguments ...string) (string, error) {
	t.Helper()
	output, err := r.helmCommand(t, verb, arguments...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("helm %s: %w\n%s", verb, err, output)
	}
	return string(output), err
}

// upgrade installs or upgrades to a chart and its image. Values of earlier revisions do not carry over.
func (r *release) upgrade(t *testing.T, tag string, values ...string) (string, error) {
	t.Helper()
	arguments := []string{r.charts[tag], "--install", "--create-namespace", baseValues, "--set-string=image.tag=" + tag}
	for _, value := range values {
		arguments = append(arguments, "--set="+value)
	}
	return r.helm(t, "upgrade", arguments...)
}

// deploy upgrades, waits for the new plugins, and returns the revision.
func (r *release) deploy(t *testing.T, tag string, values ...string) string {
	t.Helper()
	// Only to save time: the bad updates and TestRolloutWithDefaults have the default.
	values = append([]string{"minReadySeconds=0"}, values...)
	_, err := r.upgrade(t, tag, values...)
	must(t, err)
	r.awaitPlugins(t, tag)
	output, err := r.helm(t, "status", "--output=json")
	must(t, err)
	var status struct{ Version int }
	must(t, json.Unmarshal([]byte(output), &status))
	return strconv.Itoa(status.Version)
}

func (r *release) rollback(t *testing.T, revision, tag string) {
	t.Helper()
	_, err := r.helm(t, "rollback", revision)
	must(t, err)
	r.awaitPlugins(t, tag)
}

func (r *release) kubectl(t *testing.T, arguments ...string) string {
	t.Helper()
	return strings.TrimSpace(shell.Kubectl(t, r.cluster, "", arguments...))
}

// awaitOutput waits until kubectl prints a text.
func (r *release) awaitOutput(t *testing.T, want string, arguments ...string) {
	t.Helper()
	eventually(t, fmt.Sprintf("kubectl %s prints %q", arguments, want), func(ctx context.Context) (bool, error) {
		output, err := r.cluster.RunKubectl(ctx, nil, arguments...)
		if err != nil {
			return false, err
		}
		return strings.TrimSpace(string(output)) == want, fmt.Errorf("it prints %s", output)
	})
}

func (r *release) plugins(ctx context.Context) ([]corev1.Pod, error) {
	pods, err := r.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/component=kubelet-plugin"})
	if err != nil {
		return nil, err
	}
	return pods.Items, nil
}

// awaitPlugins waits until each node has one plugin, which is ready and runs the image. It returns
// the pods' names by node.
func (r *release) awaitPlugins(t *testing.T, tag string) (names map[string]string) {
	t.Helper()
	eventually(t, "each node has one ready plugin of "+tag, func(ctx context.Context) (bool, error) {
		pods, err := r.plugins(ctx)
		if err != nil {
			return false, err
		}
		names = map[string]string{}
		for _, pod := range pods {
			if !cluster.PodReady(&pod) || !strings.HasSuffix(pod.Spec.Containers[0].Image, ":"+tag) || broken(&pod) {
				return false, fmt.Errorf("pod %s of %s is not it", pod.Name, pod.Spec.Containers[0].Image)
			}
			names[pod.Spec.NodeName] = pod.Name
		}
		sets, err := r.client.AppsV1().DaemonSets(namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return false, err
		}
		for _, set := range sets.Items {
			if set.Status.ObservedGeneration < set.Generation || set.Status.UpdatedNumberScheduled < set.Status.DesiredNumberScheduled {
				return false, fmt.Errorf("DaemonSet %s is being updated", set.Name)
			}
		}
		return len(pods) == 2 && len(names) == 2, fmt.Errorf("%d pods: %v", len(pods), names)
	})
	return names
}

const podWithClaim = `
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: gpu, namespace: default}
spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev}}]}}}
---
apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: default}
spec:
  nodeSelector: {kubernetes.io/hostname: %s}
  terminationGracePeriodSeconds: 1
  resourceClaims: [{name: gpu, resourceClaimTemplateName: gpu}]
  containers: [{name: work, image: %q, command: [sleep, "86400"], resources: {claims: [{name: gpu}]}}]
`

// start runs a pod with a GPU on a node.
func (r *release) start(t *testing.T, name, node string) (uid types.UID) {
	t.Helper()
	must(t, r.cluster.Apply(t.Context(), fmt.Appendf(nil, podWithClaim, name, node, cluster.BusyboxImage)))
	return r.awaitPod(t, name)
}

// startWithCPU is [release.start] with a CPU request.
func (r *release) startWithCPU(t *testing.T, name, node, cpu string) (uid types.UID) {
	t.Helper()
	manifest := fmt.Sprintf(podWithClaim, name, node, cluster.BusyboxImage)
	must(t, r.cluster.Apply(t.Context(), []byte(strings.Replace(manifest, "resources: {", "resources: {requests: {cpu: "+cpu+"}, ", 1))))
	return r.awaitPod(t, name)
}

func (r *release) awaitPod(t *testing.T, name string) (uid types.UID) {
	t.Helper()
	eventually(t, "pod "+name+" runs", func(ctx context.Context) (bool, error) {
		pod, err := r.client.CoreV1().Pods("default").Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return false, err
		}
		uid = pod.UID
		return cluster.PodReady(pod), fmt.Errorf("%+v", pod.Status.Conditions)
	})
	return uid
}

// stop deletes pods and waits until they are gone, which they are only once a plugin has unprepared
// their claims.
func (r *release) stop(t *testing.T, names ...string) {
	t.Helper()
	r.kubectl(t, append([]string{"delete", "pods", "--timeout=" + cluster.Patience.String()}, names...)...)
}

// serves checks that the nodes prepare and unprepare a new claim.
func (r *release) serves(t *testing.T, nodes ...string) {
	t.Helper()
	var names []string
	for _, node := range nodes {
		r.pods++
		name := fmt.Sprint("new-", r.pods)
		r.start(t, name, node)
		names = append(names, name)
	}
	r.stop(t, names...)
}

// hold starts the holders, unless they run.
func (r *release) hold(t *testing.T) {
	t.Helper()
	if r.holders == nil {
		r.holders = map[string]types.UID{"holder-a": r.start(t, "holder-a", nodeA), "holder-b": r.start(t, "holder-b", nodeB)}
	}
}

func (r *release) holdersKeptRunning(t *testing.T) {
	t.Helper()
	for name, uid := range r.holders {
		pod, err := r.client.CoreV1().Pods("default").Get(t.Context(), name, metav1.GetOptions{})
		must(t, err)
		if pod.UID != uid || !cluster.PodReady(pod) || int(cluster.Restarts(pod)) != r.kills[uid] {
			t.Errorf("pod %s did not keep running: %+v", name, pod.Status)
		}
	}
}

// step runs a subtest, after which the holders must be the same pods, which only the test has restarted.
func (r *release) step(t *testing.T, name string, f func(*testing.T)) {
	passed := t.Run(name, func(t *testing.T) {
		f(t)
		r.holdersKeptRunning(t)
	})
	if !passed {
		t.Log(r.kubectl(t, "get", "pods,daemonsets,jobs,gpufleets,gpunodes", "--all-namespaces", "--output=wide"))
		t.Log(r.kubectl(t, "get", "events", "--all-namespaces", "--field-selector=type=Warning"))
		logs, err := r.cluster.RunKubectl(t.Context(), nil, "logs", "--namespace", namespace, "--prefix", "--tail=15", "--selector=app.kubernetes.io/component in (kubelet-plugin,operator,hook)")
		t.Fatalf("%s%v", logs, err)
	}
}
