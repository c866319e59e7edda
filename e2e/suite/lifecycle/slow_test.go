package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/workload"
)

// doctor returns the report and the exit status of apportion doctor.
func (r *release) doctor(t *testing.T) (report string, status int) {
	t.Helper()
	cli, err := cluster.Program(t.Context(), "apportion")
	must(t, err)

	doctor := exec.CommandContext(t.Context(), cli, "doctor", "--kubeconfig", r.cluster.Kubeconfig())
	doctor.Env = append(os.Environ(), "NO_PROXY=*", "no_proxy=*")
	output, err := doctor.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		must(t, err)
	}
	return string(output), doctor.ProcessState.ExitCode()
}

// beginUpdate replaces the plugins by equal ones, with the default trial. It returns when Helm has
// applied all objects and watches them. The channel gets Helm's result.
func (r *release) beginUpdate(t *testing.T, values ...string) <-chan error {
	arguments := []string{r.charts[current], baseValues, "--set-string=image.tag=" + current, "--wait", "--timeout=20m", "--debug"}
	for _, value := range append(values, fmt.Sprint("podLabels.update=at-", time.Now().Unix())) {
		arguments = append(arguments, "--set="+value)
	}

	log, err := os.Create(filepath.Join(t.TempDir(), "helm.log"))
	must(t, err)
	helm := r.helmCommand(t, "upgrade", arguments...)
	helm.Stderr = log
	must(t, helm.Start())

	ended := make(chan error, 1)
	go func() {
		err := errors.Join(helm.Wait(), log.Close())
		if err != nil {
			text, readErr := os.ReadFile(log.Name())
			err = errors.Join(fmt.Errorf("helm upgrade: %w\n%s", err, text[max(0, len(text)-2000):]), readErr)
		}
		ended <- err
	}()

	eventually(t, "Helm waits for the release", func(context.Context) (bool, error) {
		text, err := os.ReadFile(log.Name())
		return waitsForRelease.Match(text) || len(ended) > 0, err
	})
	return ended
}

// waitsForRelease matches Helm's wait for many objects, once it has seen the status of one. It waits for
// hooks one at a time.
var waitsForRelease = regexp.MustCompile(`(?s)"waiting for resources" count=\d\d.*actualStatus=InProgress`)

const loaderPod = `{apiVersion: v1, kind: Pod, metadata: {name: loader, namespace: default}, spec: {nodeName: node-b, terminationGracePeriodSeconds: 1,
	containers: [{name: work, image: %q, command: [sh, -c, "%s wait"], resources: {requests: {cpu: %dm}}}]}}`

// The kubelet gives all pods without requests together the weight of a request of 2 millicores. So
// beside a loader that requests a quarter of the CPUs, they get 8 millicores.
func TestUpdateOnABusyNode(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	r := newRelease(t)
	onNodeA := []string{"hooks." + onlyNodeA, "webhook." + onlyNodeA, "updateStrategy.rollingUpdate.maxUnavailable=2"}
	node, err := r.client.CoreV1().Nodes().Get(t.Context(), nodeB, metav1.GetOptions{})
	must(t, err)
	cpus := int(node.Status.Capacity.Cpu().Value())

	for _, test := range []struct {
		name, request string
		// percent is how much of the CPUs the loader requests, and load is how long it uses them at most.
		percent int
		load    time.Duration
	}{
		{"8 millicores", "0", 25, 5 * time.Minute},
		{"saturated", "0", 90, 7 * time.Minute},
		{"saturated with a request", "50m", 90, 5 * time.Minute},
	} {
		r.step(t, test.name, func(t *testing.T) {
			values := append([]string{"resources.requests.cpu=" + test.request}, onNodeA...)
			r.deploy(t, current, values...)
			r.hold(t)
			old := r.awaitPlugins(t, current)[nodeB]
			must(t, r.cluster.Apply(t.Context(), fmt.Appendf(nil, loaderPod, cluster.BusyboxImage, strings.Repeat(spin, cpus), 10*test.percent*cpus)))
			r.awaitPod(t, "loader")

			began := time.Now()
			ended := r.beginUpdate(t, values...)
			finished := r.watchUpdate(t, old, ended, test.load)
			t.Logf("after %s under load, Helm has finished: %t", time.Since(began).Round(time.Second), finished)
			if report, _ := r.doctor(t); strings.Contains(report, "UpdateHalted") || (!finished && test.percent == 90 && test.request == "0" && !strings.Contains(report, "50m")) {
				t.Errorf("doctor says:\n%s", report)
			}
			if test.request != "0" {
				r.serves(t, nodeB)
			}

			r.stop(t, "loader")
			if !finished && (test.request != "0" || !r.watchUpdate(t, old, ended, 10*time.Minute)) {
				t.Error("the update has not finished")
			}
			r.serves(t, nodeB)
		})
	}
}

// watchUpdate checks for some time that node-b stays served, and reports whether Helm has finished.
func (r *release) watchUpdate(t *testing.T, old string, ended <-chan error, length time.Duration) (finished bool) {
	t.Helper()
	for end := time.Now().Add(length); !finished && time.Now().Before(end); {
		select {
		case err := <-ended:
			must(t, err)
			finished = true
		case <-time.After(2 * time.Second):
		}

		published, err := r.client.ResourceV1().ResourceSlices().List(t.Context(), metav1.ListOptions{FieldSelector: "spec.nodeName=" + nodeB})
		must(t, err)
		if len(published.Items) == 0 {
			t.Error("the node has lost its ResourceSlices")
		}

		pods, err := r.plugins(t.Context())
		must(t, err)
		oldStays := slices.ContainsFunc(pods, func(pod corev1.Pod) bool { return pod.Name == old && pod.DeletionTimestamp == nil })
		newIsReady := slices.ContainsFunc(pods, func(pod corev1.Pod) bool {
			return pod.Name != old && pod.Spec.NodeName == nodeB && cluster.PodReady(&pod)
		})
		if !newIsReady && (finished || !oldStays) {
			t.Errorf("before the new plugin is ready, the old pod is there: %t, and Helm has finished: %t", oldStays, finished)
		}
	}
	return finished
}

func TestNoFalseAlarm(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	r := newRelease(t)

	for _, operator := range []string{"operator.enabled=false", withOperator} {
		r.step(t, "the API server is away with "+operator, func(t *testing.T) {
			r.deploy(t, current, operator)
			r.hold(t)
			ended := r.beginUpdate(t, operator)
			eventually(t, "the first new plugin is scheduled", func(ctx context.Context) (bool, error) {
				pods, err := r.plugins(ctx)
				return len(slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return pod.Spec.NodeName == "" })) > 2, err
			})

			must(t, r.cluster.StopAPIServer(t.Context()))
			time.Sleep(90 * time.Second) // That is the outage.
			must(t, r.cluster.StartAPIServer(t.Context()))

			must(t, <-ended)
			r.awaitPlugins(t, current)
			r.serves(t, nodeA, nodeB)
		})
	}

	r.stop(t, "--all")
	r.holders = nil
	for node, change := range map[string]func(*testing.T, *cluster.Node){
		nodeA: func(t *testing.T, node *cluster.Node) { must(t, node.Reboot(t.Context())) },
		nodeB: r.upgradeNVIDIADriver,
	} {
		r.step(t, "the plugin of "+node+" is restarted once", func(t *testing.T) {
			r.deploy(t, current, "podLabels.update="+node)
			plugin := r.awaitPlugins(t, current)[node]
			change(t, r.cluster.Node(node))
			r.awaitOutput(t, "1 true", "get", "pod", "--namespace", namespace, plugin, `--output=jsonpath={range .status.containerStatuses[?(@.name=="plugin")]}{.restartCount} {.ready}{end}`)
			r.awaitOutput(t, "Ready", "get", "gpunode", node, "--output=jsonpath={.status.stage}")

			if report, _ := r.doctor(t); strings.Contains(report, "PluginFailed") {
				t.Errorf("doctor says:\n%s", report)
			}
			// After a reboot, the webhook may start a moment later than the plugin.
			r.kubectl(t, "wait", "--namespace", namespace, "--for=condition=Ready", "pods", "--selector=app.kubernetes.io/component=webhook", "--timeout=1m")
			if report, status := r.doctor(t); status != 0 {
				t.Errorf("doctor exits with %d:\n%s", status, report)
			}
		})
	}
}

// upgradeNVIDIADriver releases the NVIDIA driver, and installs another version.
func (r *release) upgradeNVIDIADriver(t *testing.T, node *cluster.Node) {
	machine, _, err := workload.Machine(node)
	must(t, err)

	r.kubectl(t, "annotate", "node", node.Name, "apportion.dev/release-nvml=true")
	eventually(t, "the driver can be unloaded", func(context.Context) (bool, error) {
		err := machine.SetDriverVersion("none")
		return err == nil, err
	})
	must(t, machine.SetDriverVersion("590.48.01"))
	r.kubectl(t, "annotate", "node", node.Name, "apportion.dev/release-nvml-")
}
