package suite

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/fake/fakeroot"
)

// checkedNode has GPUs with every feature.
const checkedNode = "node-a"

const checksOwn = "--selector=app.kubernetes.io/component=check"

// checker is the path of the program.
type checker string

func newChecker(t *testing.T) checker {
	t.Helper()
	needs(t, partitionsGate, sharesGate, taintsGate)
	binary := filepath.Join(t.TempDir(), "kubectl-apportion")
	must(t, os.Symlink(cli(t), binary))
	return checker(binary)
}

// want runs the check on checkedNode. statuses are those of the rows gpu, partition, share, mps and
// metrics; texts are in what the rows that did not pass say.
func (c checker) want(t *testing.T, statuses string, texts ...string) {
	t.Helper()
	output, exit := apportion(t, string(c), "check", checkedNode, "--output=json", "--timeout", patience.String())
	var result struct {
		Rows []struct{ Feature, Status, Node, Measured, Advice string }
	}
	if err := json.Unmarshal([]byte(output), &result); err != nil {
		t.Fatalf("the check ended with %d and printed %q: %v", exit, output, err)
	}
	var features, got []string
	var said strings.Builder
	for _, row := range result.Rows {
		t.Logf("%+v", row)
		features, got = append(features, row.Feature), append(got, row.Status)
		if row.Status != "pass" {
			fmt.Fprintln(&said, row.Measured, row.Advice)
		}
		if row.Node != checkedNode {
			t.Errorf("row %s names the node %q", row.Feature, row.Node)
		}
	}
	wantExit := 0
	if strings.Contains(statuses, "fail") || !strings.Contains(statuses, "pass") {
		wantExit = 3
	}
	if strings.Join(features, " ") != "gpu partition share overrun mps metrics channel vfio limits" || strings.Join(got, " ") != statuses+" skipped skipped pass" || exit != wantExit {
		t.Errorf("the rows %v are %v and the exit status is %d, want %s and %d", features, got, exit, statuses, wantExit)
	}
	for _, text := range texts {
		if !strings.Contains(said.String(), text) {
			t.Errorf("the rows do not say %q", text)
		}
	}
	wantNothingOfTheCheck(t)
}

// wantNothingOfTheCheck does not wait for the API server's objects: the check has done that.
func wantNothingOfTheCheck(t *testing.T) {
	t.Helper()
	if left := kubectl(t, "get pods,resourceclaims --output=name", checksOwn); left != "" {
		t.Errorf("the check has left %s", left)
	}
}

// withDriver installs a version of the NVIDIA driver on checkedNode until the test ends.
func withDriver(t *testing.T, version string) {
	t.Helper()
	_, machine := node(t, checkedNode)
	set := func(ctx context.Context, version string) {
		must(t, machine.SetDriverVersion(version))
		want := map[bool]string{true: "nvml", false: "none"}[version == limitingDriver]
		awaitCheckedGPUs(ctx, t, "untainted, with memoryEnforcement "+want, func(d resourceapi.Device) bool {
			return text(d, "memoryEnforcement") == want && len(d.Taints) == 0
		})
	}
	old := summary(t, machine).DriverVersion
	t.Cleanup(func() { set(context.Background(), old) })
	set(t.Context(), version)
}

func awaitCheckedGPUs(ctx context.Context, t *testing.T, what string, right func(resourceapi.Device) bool) {
	t.Helper()
	must(t, cluster.Eventually(ctx, "all GPUs are "+what, func(ctx context.Context) (bool, error) {
		devices, err := published(ctx, checkedNode)
		for _, d := range devices {
			if text(d, "type") == "gpu" && !right(d) {
				return false, fmt.Errorf("%s is not", d.Name)
			}
		}
		return len(devices) > 0, err
	}))
}

func TestTheCheck(t *testing.T) {
	c := newChecker(t)
	newSpace(t) // Nothing may be left on the nodes.
	t.Run("passes on driver 580", func(t *testing.T) {
		c.want(t, "pass pass pass pass pass pass")
	})
	t.Run("passes on driver 615", func(t *testing.T) {
		withDriver(t, limitingDriver)
		c.want(t, "pass pass pass skipped pass pass")
	})
	t.Run("cleans up after Ctrl-C", func(t *testing.T) { c.interrupt(t, os.Interrupt) })
	t.Run("cleans up after SIGTERM", func(t *testing.T) { c.interrupt(t, syscall.SIGTERM) })
	t.Run("names a missing permission", c.withoutPermission)
}

// start starts the check, and returns when its first pod has a GPU.
func (c checker) start(t *testing.T, args ...string) (cmd *exec.Cmd, progress *bufio.Scanner) {
	t.Helper()
	cmd = exec.CommandContext(t.Context(), string(c), append([]string{"check", "--kubeconfig", theCluster.Kubeconfig()}, args...)...)
	stderr, err := cmd.StderrPipe()
	must(t, err)
	must(t, cmd.Start())
	waitFor(t, "the check holds a GPU", func(ctx context.Context) (bool, error) {
		claims, err := client.ResourceV1().ResourceClaims(cluster.DriverNamespace).List(ctx, metav1.ListOptions{})
		return err == nil && len(claims.Items) > 0 && claims.Items[0].Status.Allocation != nil, err
	})
	return cmd, bufio.NewScanner(stderr)
}

func (c checker) interrupt(t *testing.T, signal os.Signal) {
	cmd, progress := c.start(t)
	must(t, cmd.Process.Signal(signal))
	last := ""
	for progress.Scan() {
		last = progress.Text()
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 1 || last != "kubectl apportion: interrupted" {
		t.Errorf("the check ended with %v, and its last words are %q", err, last)
	}
	wantNothingOfTheCheck(t)
}

// withoutPermission is a user who may read everything, and no more.
func (c checker) withoutPermission(t *testing.T) {
	kubectl(t, "create clusterrole check-reader --verb=get,list --resource=pods,pods/log,events,resourceclaims,resourceslices,gpunodes")
	defer kubectl(t, "delete clusterrole check-reader")
	kubectl(t, "create clusterrolebinding check-reader --clusterrole=check-reader --user=reader")
	defer kubectl(t, "delete clusterrolebinding check-reader")
	config, err := clientcmd.LoadFromFile(theCluster.Kubeconfig())
	must(t, err)
	for _, user := range config.AuthInfos {
		user.Impersonate = "reader"
	}
	file := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, clientcmd.WriteToFile(*config, file))
	const want = "you may not create pods, delete pods, create resourceclaims, delete resourceclaims:"
	waitFor(t, "the check says "+want, func(ctx context.Context) (bool, error) {
		output, err := exec.CommandContext(ctx, string(c), "check", "--kubeconfig", file).CombinedOutput()
		return err != nil && strings.Contains(string(output), want), fmt.Errorf("it says %q", output)
	})
}

func TestTheCheckFindsFaults(t *testing.T) {
	slow(t)
	c := newChecker(t)
	newSpace(t)
	_, machine := node(t, checkedNode)
	t.Run("a memory library without effect", func(t *testing.T) {
		must(t, machine.SetLimitsEnforced(false))
		defer func() { must(t, machine.SetLimitsEnforced(true)) }()
		c.want(t, "pass pass fail pass pass pass", "under the memory library, CUDA reports a total of")
	})
	withDriver(t, limitingDriver)
	t.Run("a limit that is not enforced", func(t *testing.T) {
		must(t, machine.SetLimitsEnforced(false))
		defer func() { must(t, machine.SetLimitsEnforced(true)) }()
		c.want(t, "pass pass fail skipped pass pass", "its limit is not enforced")
	})
	t.Run("a partition that is too small", func(t *testing.T) {
		must(t, machine.SetSmallPartitions(true))
		defer func() { must(t, machine.SetSmallPartitions(false)) }()
		c.want(t, "pass fail pass skipped pass pass", "8 of 16 published multiprocessors")
	})
	t.Run("a dead MPS server", func(t *testing.T) {
		must(t, machine.SetMPSServerDead(true))
		defer func() { must(t, machine.SetMPSServerDead(false)) }()
		c.want(t, "pass pass pass skipped fail pass", "CUDA_ERROR_MPS_CONNECTION_FAILED", "-c mps")
	})
	t.Run("no nvidia-uvm", func(t *testing.T) {
		must(t, machine.SetUVM(fakeroot.UVMBroken))
		defer func() {
			must(t, machine.SetUVM(fakeroot.UVMLoaded))
			awaitCheckedGPUs(t.Context(), t, "untainted", func(d resourceapi.Device) bool { return len(d.Taints) == 0 })
		}()
		// The plugin may not have noticed yet. Then it is the pod that is refused.
		if output, exit := apportion(t, string(c), "check", checkedNode); exit != 3 || !firstRowFails(output, "nvidia-uvm") || strings.Contains(output, "after 1m0s") {
			t.Errorf("at once, the check ends with %d and prints\n%s", exit, output)
		}
		awaitCheckedGPUs(t.Context(), t, "tainted", func(d resourceapi.Device) bool { return len(d.Taints) > 0 })
		wantGPUNode(t, checkedNode, "CDISpecFailed")
		c.want(t, "fail skipped skipped skipped skipped skipped", "nvidia-uvm")
		// Another node's working GPUs do not hide it.
		if output, exit := apportion(t, string(c), "check"); exit != 3 || !firstRowFails(output, "nvidia-uvm") || !strings.Contains(output, "node-b") {
			t.Errorf("without a node, the check ends with %d and prints\n%s", exit, output)
		}
	})
}

func firstRowFails(table, text string) bool {
	lines := strings.Split(strings.TrimSpace(table), "\n")
	return len(lines) > 1 && strings.HasPrefix(strings.Join(strings.Fields(lines[1]), " "), "gpu fail "+checkedNode) && strings.Contains(lines[1], text)
}

func TestTheCheckLeavesGPUsToOthers(t *testing.T) {
	slow(t)
	c := newChecker(t)
	t.Run("that are in use", func(t *testing.T) {
		s := newSpace(t)
		_, machine := node(t, checkedNode)
		for i, g := range summary(t, machine).GPUs {
			name := fmt.Sprint("small-", i)
			s.claim(name, asks(request("gpu", shareOf("1Gi", is("uuid", g.UUID)))))
			s.start(usesClaim(name, name))
			s.running(name)
		}
		c.want(t, "skipped skipped skipped skipped skipped skipped", "no suitable GPU is free")
	})
	t.Run("after it was killed", func(t *testing.T) {
		const timeout = 10 * time.Second
		cmd, _ := c.start(t, "--timeout", timeout.String())
		must(t, cmd.Process.Kill())
		if err := cmd.Wait(); err == nil {
			t.Error("the check ended by itself")
		}
		defer kubectl(t, "delete pods", checksOwn)
		waitFor(t, "the pod's claim is gone", func(ctx context.Context) (bool, error) {
			claims, err := client.ResourceV1().ResourceClaims(cluster.DriverNamespace).List(ctx, metav1.ListOptions{})
			return err == nil && len(claims.Items) == 0, err
		})
		wantNothingLeft(t.Context(), t)
	})
}

// The check is kept from seeing that the GPUs are fake, and so runs the pods of a real node. They
// start and load libcuda, which finds no hardware.
func TestTheChecksPodsForRealGPUsAreRestricted(t *testing.T) {
	slow(t)
	c := newChecker(t)
	newSpace(t)
	const enforce = "pod-security.kubernetes.io/enforce"
	kubectl(t, "label namespace "+cluster.DriverNamespace, enforce+"=restricted")
	defer kubectl(t, "label namespace "+cluster.DriverNamespace, enforce+"-")

	apiServer, err := url.Parse(restConfig.Host)
	must(t, err)
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(apiServer)
			r.Out.Header.Del("Accept-Encoding")
		},
		ModifyResponse: func(r *http.Response) error {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				return err
			}
			original := r.Body
			r.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte("fake-machine"), []byte("real-machine"))))
			return original.Close()
		},
	}
	proxy.Transport, err = rest.TransportFor(restConfig)
	must(t, err)
	server := httptest.NewServer(proxy)
	defer server.Close()
	file := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, clientcmd.WriteToFile(clientcmdapi.Config{
		Clusters: map[string]*clientcmdapi.Cluster{"c": {Server: server.URL}}, Contexts: map[string]*clientcmdapi.Context{"c": {Cluster: "c"}}, CurrentContext: "c",
	}, file))
	output, err := exec.CommandContext(t.Context(), string(c), "check", checkedNode, "--kubeconfig", file).Output()
	if err == nil || !firstRowFails(string(output), "cuInit: CUDA_ERROR_NO_DEVICE") {
		t.Errorf("the check ends with %v and prints\n%s", err, output)
	}

	// The level is in force: the pods for fake GPUs do not meet it.
	output, err = exec.CommandContext(t.Context(), string(c), "check", "--kubeconfig", theCluster.Kubeconfig()).CombinedOutput()
	if err == nil || !strings.Contains(string(output), "violates PodSecurity") {
		t.Errorf("with fake GPUs, the check ends with %v and prints\n%s", err, output)
	}
	wantNothingOfTheCheck(t)
}
