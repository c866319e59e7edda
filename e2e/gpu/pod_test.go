package gpu

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	"github.com/prometheus/common/model"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	cdiapi "tags.cncf.io/container-device-interface/pkg/cdi"

	"apportion.dev/apportion/pkg/protocol/scrape"
	"apportion.dev/apportion/pkg/try"
	"apportion.dev/apportion/pkg/try/host"
	"apportion.dev/apportion/pkg/try/standalone"
	"apportion.dev/apportion/pkg/util/cgroup"
	"apportion.dev/apportion/pkg/util/child"
)

// share is what a pod requests.
type share struct {
	mib int
	// computePercent puts the pod under MPS, unless it is 0.
	computePercent  int
	declinesLibrary bool
}

func (s share) manifest() []byte {
	limits := fmt.Sprintf("apportion.dev/gpu-memory: %dMi", s.mib)
	if s.computePercent > 0 {
		limits += fmt.Sprint(", apportion.dev/gpu-compute-percent: ", s.computePercent)
	}
	annotations := ""
	if s.declinesLibrary {
		annotations = `apportion.dev/memory-library: "false"`
	}

	return fmt.Appendf(nil, `{apiVersion: v1, kind: Pod, metadata: {name: pod-%s, annotations: {%s}}, spec: {containers: [{name: main, image: none, resources: {limits: {%s}}}]}}`,
		strings.ToLower(rand.Text()[:8]), annotations, limits)
}

// pod has a prepared claim until its test ends.
type pod struct {
	*node
	share
	object     *corev1.Pod
	cdiDevices []string
}

// admit does what the webhook, kube-scheduler and the kubelet do before a pod's containers start.
func (n *node) admit(t *testing.T, s share) *pod {
	t.Helper()
	file := filepath.Join(n.dir, rand.Text()+".yaml")
	must(t, os.WriteFile(file, s.manifest(), 0o600))

	var c *try.Cluster
	must(t, n.await(20*time.Second, func() (err error) {
		if c, err = try.Load(n.ctx, []string{file}); err != nil {
			return err
		}
		c.Nodes = c.Nodes[:1]
		c.Nodes[0].Name = n.plugin.Node()
		c.Slices = n.plugin.Slices()
		if err := standalone.Schedule(n.ctx, &c.Input); err != nil || c.Pods[0].Spec.NodeName != "" {
			return err
		}
		return fmt.Errorf("no device is on offer for %+v, and the GPUNode reports %q", s, n.plugin.Status().BlockedBy)
	}))
	must(t, errors.Join(standalone.Write(n.api, c.Classes...), standalone.Write(n.api, c.Claims...), standalone.Write(n.api, c.Pods...)))

	// Somebody may have turned the MIG mode on since the GPU was chosen, and the plugin would turn it off.
	must(t, n.Host.CheckMIGOff(n.ctx, n.GPU.UUID))
	claim := c.Claims[0]
	devices, err := n.plugin.PrepareDevices(n.ctx, claim)
	must(t, err)

	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(n.ctx), cleanupTime/2)
		defer cancel()
		must(t, n.plugin.Unprepare(ctx, claim))
		n.plugin.Delete(claim)
	})
	return &pod{node: n, share: s, object: c.Pods[0], cdiDevices: devices}
}

func (p *pod) hasEvent(t *testing.T, reason string) bool {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", p.plugin.Kubeconfig())
	must(t, err)
	client, err := kubernetes.NewForConfig(config)
	must(t, err)
	events, err := client.CoreV1().Events(p.object.Namespace).List(p.ctx, metav1.ListOptions{})
	must(t, err)
	return slices.ContainsFunc(events.Items, func(e corev1.Event) bool { return e.InvolvedObject.Name == p.object.Name && e.Reason == reason })
}

// metric returns the exporter's value for the pod.
func (p *pod) metric(name model.LabelValue) (float64, error) {
	samples, err := scrape.Local(p.ctx, p.exporterPort)
	if err != nil {
		return 0, err
	}
	for _, s := range samples {
		if s.Metric[model.MetricNameLabel] == name && string(s.Metric["pod"]) == p.object.Name {
			return float64(s.Value), nil
		}
	}
	return 0, fmt.Errorf("the exporter has no %s for the pod", name)
}

// bundle returns the directory of a container whose image is a copy of this machine's root file system.
func (p *pod) bundle(t *testing.T, id string, command []string) string {
	t.Helper()
	bundle := filepath.Join(p.dir, id[:12])
	for _, name := range []string{"rootfs", "changes", "work"} {
		must(t, os.MkdirAll(filepath.Join(bundle, name), 0o755))
	}
	must(t, unix.Mount("overlay", bundle+"/rootfs", "overlay", 0, fmt.Sprintf("lowerdir=/,upperdir=%[1]s/changes,workdir=%[1]s/work", bundle)))

	defaults := exec.CommandContext(p.ctx, "runc", "spec")
	defaults.Dir = bundle
	must(t, defaults.Run())
	path := filepath.Join(bundle, "config.json")
	data, err := os.ReadFile(path)
	must(t, err)
	var config oci.Spec
	must(t, json.Unmarshal(data, &config))

	config.Root.Readonly = false
	config.Process = &oci.Process{
		Args: command, Cwd: "/tmp", User: oci.User{UID: 1000, GID: 1000}, Capabilities: &oci.LinuxCapabilities{}, NoNewPrivileges: true,
		Env: []string{"PATH=/usr/local/bin:/usr/bin:/bin", "HOME=/tmp", "USER=user"},
	}
	config.Linux.CgroupsPath = "/apportion-test-" + id
	config.Mounts = append(config.Mounts, oci.Mount{Destination: "/tmp", Type: "tmpfs", Source: "tmpfs"},
		oci.Mount{Source: *programs, Destination: "/programs", Options: []string{"rbind", "ro"}})
	if python := os.Getenv(pythonVariable); python != "" {
		config.Mounts = append(config.Mounts, oci.Mount{Source: python, Destination: python, Options: []string{"rbind", "ro"}})
	}

	cache, err := cdiapi.NewCache(cdiapi.WithSpecDirs(p.plugin.CDIDir()), cdiapi.WithAutoRefresh(false))
	must(t, err)
	_, err = cache.InjectDevices(&config, p.cdiDevices...)
	must(t, err)
	data, err = json.Marshal(config)
	must(t, err)
	must(t, os.WriteFile(path, data, 0o600))
	return bundle
}

// process is the program of a container. It ends with its input.
type process struct {
	*pod
	t       *testing.T
	id, log string
	input   io.WriteCloser
	// lines is closed when the container has ended, and then state is set.
	lines chan string
	state *os.ProcessState
}

func (p *pod) start(t *testing.T, command ...string) *process {
	t.Helper()
	c := &process{pod: p, t: t, id: fmt.Sprintf("%x", sha256.Sum256([]byte(rand.Text()))), lines: make(chan string)}
	bundle := p.bundle(t, c.id, command)
	c.log = filepath.Join(bundle, "log")
	log, err := os.Create(c.log)
	must(t, err)

	runc := c.runc("run", "--bundle", bundle, c.id)
	runc.Stderr = log
	c.input, err = runc.StdinPipe()
	must(t, err)
	output, err := runc.StdoutPipe()
	must(t, err)
	must(t, errors.Join(runc.Start(), log.Close()))
	t.Cleanup(c.end)

	go func() {
		defer close(c.lines)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			c.lines <- lines.Text()
		}
		_ = runc.Wait() // The state has the result.
		c.state = runc.ProcessState
	}()

	running := p.object.DeepCopy()
	running.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name: "main", ContainerID: "containerd://" + c.id, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.Now()}},
	}}
	must(t, standalone.Write(p.api, running))
	return c
}

func (c *process) runc(arguments ...string) *exec.Cmd {
	return exec.Command("runc", append([]string{"--root=" + filepath.Join(c.dir, "runc")}, arguments...)...)
}

// endsWithin discards the program's output.
func (c *process) endsWithin(patience time.Duration) bool {
	timeout := time.After(patience)
	for {
		select {
		case _, open := <-c.lines:
			if !open {
				return true
			}
		case <-timeout:
			return false
		}
	}
}

// end may be called again.
func (c *process) end() {
	_ = c.input.Close() // It may be closed already.
	if c.endsWithin(cleanupTime / 4) {
		return
	}

	if c.computePercent > 0 {
		c.t.Errorf("a client of MPS hangs. A kill could harm the GPU, so it is left running in the cgroup /apportion-test-%s", c.id)
		return
	}
	output, err := c.runc("delete", "--force", c.id).CombinedOutput()
	c.t.Errorf("the program did not end, so it was killed: %v %s", err, output)
}

// line returns the next line that the program prints.
func (c *process) line() string {
	c.t.Helper()
	select {
	case line, open := <-c.lines:
		if !open {
			c.t.Fatalf("the program has ended with %s%s", c.state, child.Tail(c.log, 15))
		}
		return line
	case <-c.ctx.Done():
		c.t.Fatalf("the program has not answered in time%s", child.Tail(c.log, 15))
		return ""
	}
}

// answer is a line of testdata/probe.c or testdata/programs.py.
type answer struct {
	// TotalMiB and UsedMiB are what CUDA reports. Under the memory library, they are its limit and its count.
	TotalMiB, UsedMiB int
	// TensorMiB is what PyTorch has reserved.
	TensorMiB                   int
	Done, Code, Multiprocessors int
	Busy, MedianMS, WorstMS     float64
}

// answer skips what libraries print.
func (c *process) answer() answer {
	c.t.Helper()
	for {
		line := c.line()
		if strings.HasPrefix(line, `{"`) {
			var a answer
			must(c.t, json.Unmarshal([]byte(line), &a))
			return a
		}
	}
}

// tell sends the probe a command, and does not wait for its answer.
func (c *process) tell(format string, values ...any) {
	c.t.Helper()
	_, err := fmt.Fprintf(c.input, format+"\n", values...)
	must(c.t, err)
}

func (c *process) ask(format string, values ...any) answer {
	c.t.Helper()
	c.tell(format, values...)
	return c.answer()
}

// startProbe returns when the probe has its CUDA context.
func (p *pod) startProbe(t *testing.T) (*process, answer) {
	t.Helper()
	probe := p.start(t, "/programs/probe")
	return probe, probe.answer()
}

// nvmlMiB is what NVML lists for the container's processes. It is asked outside the container.
func (c *process) nvmlMiB() int {
	c.t.Helper()
	processes, err := c.Host.Processes(c.ctx, c.GPU.UUID)
	must(c.t, err)

	var sum uint64
	containerOf := cgroup.ContainerOf(os.DirFS("/proc"))
	for pid, bytes := range processes {
		if id, _ := containerOf(int(pid)); id == c.id {
			sum += bytes
		}
	}

	if sum == 0 && host.MayHideProcesses() {
		c.t.Skip("this test runs in a container, where NVML hides processes or gives them other IDs")
	}
	return int(sum / mebibyte)
}
