// Package try tests apportion-try as its users run it.
package try

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/page"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// makeTry is the README's command. When the test ends, no file or process of it may be left.
func makeTry(t *testing.T, manifest string) *exec.Cmd {
	t.Helper()
	temporary := publicDir(t)
	cmd := exec.Command("make", "--no-print-directory", "-C", "../..", "try")
	cmd.Env = append(os.Environ(), "TMPDIR="+temporary)
	if manifest != "" {
		file := filepath.Join(t.TempDir(), "own.yaml")
		must(t, os.WriteFile(file, []byte(manifest), 0o644))
		cmd.Args = append(cmd.Args, "FILES="+file)
	}
	t.Cleanup(func() { wantNothingLeft(t, temporary) })
	return cmd
}

// wantNothingLeft fails if a directory has a file, or a process names it.
func wantNothingLeft(t *testing.T, temporary string) {
	t.Helper()
	if files, err := os.ReadDir(temporary); err != nil || len(files) > 0 {
		t.Errorf("got the files %v and %v, want none", files, err)
	}

	processes, err := procfs.AllProcs()
	must(t, err)
	for _, process := range processes {
		if words, _ := process.CmdLine(); strings.Contains(strings.Join(words, " "), temporary) { // It may have ended.
			t.Errorf("%q still runs", words)
		}
	}
}

func wantLines(t *testing.T, output []byte, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).Match(output) {
			t.Errorf("no line matches %s in\n%s", pattern, output)
		}
	}
}

func TestItShowsAWholeGPUTwoSharesAndAPartition(t *testing.T) {
	output, err := makeTry(t, "").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	wantLines(t, output, `stand-ins, and no container runs`, `^node-a +4 x NVIDIA H100`, `^serve-0 +apportion.dev/gpu-memory: 19Gi$`, ` whole .* train +Running`, ` 1g.10gb@\d .* notebook +Running`,
		`created these MIG devices on demand: 1g.10gb$`, `^devices .*/dev/nvidia\d`, `APPORTION_GPU_MEMORY_FRACTION=1\.0000`,
		`^apportion_device_owner_info\{.*pod="serve-1".*\} 1$`,
		`^Pod default/pretrain fits on none of the 2 nodes`, `^It asks for eight whole GPUs`)
	shares := regexp.MustCompile(`(gpu-\w+) +share +19Gi`).FindAllSubmatch(output, -1)
	if len(shares) != 2 || !bytes.Equal(shares[0][1], shares[1][1]) {
		t.Errorf("want two shares of one GPU:\n%s", output)
	}
}

// The second node has two L4, which only its plugin's label tells.
const threeOnL4 = `apiVersion: apps/v1
kind: Deployment
metadata: {name: own, namespace: team}
spec:
  replicas: 3
  selector: {matchLabels: {app: own}}
  template:
    metadata: {labels: {app: own}}
    spec:
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-L4}
      containers:
        - {name: work, image: example.com/work, resources: {limits: {nvidia.com/gpu: 1}}}
`

func TestItRunsAManifestAsWindowsSavesIt(t *testing.T) {
	output, err := makeTry(t, "\ufeff"+strings.ReplaceAll(threeOnL4, "\n", "\r\n")).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	wantLines(t, output, `^node-b .* whole .* team .*Running.*\nnode-b .* whole .* team .*Running.*\n\n`, `^Pod team/own-\S+ fits on none`)
}

func TestItRunsAManifestForAnotherCluster(t *testing.T) {
	const affinity = "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: Exists}]}]}}}"
	foreign := strings.NewReplacer("NVIDIA-L4}", "NVIDIA-L4, pool: gpus}\n      "+affinity, "gpu: 1", "gpu: 1, nvidia.com/gpumem: 3000")
	output, err := makeTry(t, foreign.Replace(threeOnL4)).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	wantLines(t, output, `^Set aside.*pool=gpus`, `^Set aside.*affinity`, `requests.hami=true`, `^(node-b .* share +3000Mi .*Running.*\n){3}`)
}

func TestAPodThatNoInstanceTypeCanRunIsExplained(t *testing.T) {
	output, err := makeTry(t, strings.Replace(threeOnL4, "gpu: 1", "gpu: 30", 1)).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	wantLines(t, output, `^Pod team/own-\S+ fits on none`, `^Also waiting: own-\S+, own-\S+$`)
}

func TestAFaultyFileGivesOneError(t *testing.T) {
	for manifest, want := range map[string]string{
		strings.Replace(threeOnL4, "replicas: 3", "replicas: many", 1):      `own.yaml.*replicas`,
		strings.Replace(threeOnL4, "replicas: 3", "replicas: 201", 1):       `201 pods, and at most 200`,
		"{apiVersion: v1, kind: Node, metadata: {name: mine}}":              `the nodes here are fixed`,
		"{apiVersion: v1, kind: Namespace, metadata: {name: without-pods}}": `the files make no pods`,
	} {
		cmd := makeTry(t, manifest)
		output, err := cmd.CombinedOutput()
		// make has the status 2 for any failure, and names that of the program.
		if cmd.ProcessState.ExitCode() != 2 || !regexp.MustCompile(`(?m)\A(Compiling.*\n)?apportion-try: .*`+want+`.*\nmake.*Error 2\n\z`).Match(output) {
			t.Errorf("got %v and %s, want status 2 and one line with %s", err, output, want)
		}
	}
}

// onTerminal starts a command on a new pseudoterminal, and returns that.
func onTerminal(t *testing.T, cmd *exec.Cmd) *os.File {
	t.Helper()
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	t.Cleanup(func() {
		if err := terminal.Close(); !errors.Is(err, os.ErrClosed) {
			must(t, err)
		}
	})
	must(t, unix.IoctlSetPointerInt(int(terminal.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPTN)
	must(t, err)
	other, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = other, other, other
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must(t, errors.Join(cmd.Start(), other.Close()))
	return terminal
}

func TestCtrlCLeavesNothingBehind(t *testing.T) {
	for _, at := range []string{"What the nodes offer", "The map is at "} {
		cmd := makeTry(t, "")
		terminal := onTerminal(t, cmd)
		lines, pressed := bufio.NewScanner(terminal), false
		for lines.Scan() { // until the last program has closed the terminal
			_, rest, found := strings.Cut(lines.Text(), at)
			if address, token, isMap := strings.Cut(rest, "#token="); isMap {
				wantMap(t, address, token)
			}
			if found {
				_, err := terminal.WriteString("\x03")
				must(t, err)
				pressed = true
			}
			if strings.HasPrefix(lines.Text(), "apportion-try:") {
				t.Error(lines.Text())
			}
		}
		if err := cmd.Wait(); !pressed {
			t.Errorf("it ended with %v before %q", err, at)
		}
	}
}

// No shell is between the terminal and make here, as with "ssh -t HOST make try".
func TestAClosedTerminalLeavesNothingBehind(t *testing.T) {
	closeTerminalAt(t, "What the nodes offer")
	closeTerminalAt(t, "The map is at ")
}

func closeTerminalAt(t *testing.T, text string) {
	t.Helper()
	cmd := makeTry(t, "")
	terminal := onTerminal(t, cmd)
	for lines := bufio.NewScanner(terminal); !strings.Contains(lines.Text(), text); {
		if !lines.Scan() {
			t.Fatalf("it ended with %v before %q", cmd.Wait(), text)
		}
	}
	must(t, terminal.Close())

	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()
	select {
	case err := <-ended:
		t.Log("make ended with", err)
	case <-time.After(time.Minute):
		must(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGINT))
		t.Errorf("it ran on until it was interrupted: %v", <-ended)
	}
}

func wantMap(t *testing.T, address, token string) {
	t.Helper()
	var body []byte
	// A partition's UUID is in its claim's status, which the plugin writes after it has prepared the claim.
	must(t, cluster.Eventually(t.Context(), "the map has the partition's UUID, and utilization", func(ctx context.Context) (bool, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, address+"api/v1/map", nil)
		must(t, err)
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := http.DefaultClient.Do(request)
		must(t, err)
		body, err = io.ReadAll(response.Body)
		must(t, errors.Join(err, response.Body.Close()))
		return bytes.Contains(body, []byte(`"uuid":"MIG-`)) && bytes.Contains(body, []byte(`"utilization":0.7`)), fmt.Errorf("the map is %s", body)
	}))
	wantLines(t, body, `"node-b"`, `serve-0`, `pretrain`)
}

func TestTheREADMEAndTheQuickStartShowRealOutput(t *testing.T) {
	t.Chdir("../..")
	for _, name := range []string{"README.md", "docs/quick-start.md"} {
		steps, err := page.Read(name)
		if err != nil || len(steps) == 0 {
			t.Fatalf("%s has no examples (%v)", name, err)
		}
		for _, step := range steps {
			if step.File != "" { // The quick start runs the copy.
				if saved, err := os.ReadFile("demo/tasks/" + step.File); err != nil || !bytes.HasSuffix(saved, []byte(step.Text)) {
					t.Errorf("demo/tasks/%s differs from %s (%v)", step.File, name, err)
				}
				continue
			}
			output, err := exec.CommandContext(t.Context(), "sh", "-c", step.Command).CombinedOutput()
			if err := errors.Join(err, step.Compare(string(output))); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

func TestItTakesTheDriversNameFromTheFilesAndNeedsNoVolume(t *testing.T) {
	manifest := strings.Replace(threeOnL4, "nvidia.com/gpu: 1", "deviceclass.resource.kubernetes.io/gpu.nvidia.com: 1", 1)
	output, err := makeTry(t, manifest+"      volumes: [{name: v, persistentVolumeClaim: {claimName: weights}}]\n").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	// The last is from apportion owners, which is not told the name.
	wantLines(t, output, `driverName=gpu.nvidia.com$`, `^Assumed .* team/weights`, `^node-b .* whole .* team .*Running`)
}
