package nvidia

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"tags.cncf.io/container-device-interface/specs-go"

	trycontainer "apportion.dev/apportion/pkg/try/container"
)

func TestTryRealReportsTheMissingGPU(t *testing.T) {
	try := program(t, "apportion-try")
	forEachDriver(t, func(t *testing.T, d driver) {
		cmd := exec.CommandContext(t.Context(), try, "--real", "--driver-root", d.Root)
		cmd.Dir = t.TempDir()
		output, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != 1 {
			t.Fatalf("got %v, want the status 1: %s", err, output)
		}

		report, err := os.ReadFile(filepath.Join(cmd.Dir, string(regexp.MustCompile(`apportion-report-\d+.txt`).Find(output))))
		words := strings.Join(strings.Fields(string(report)), " ")
		for _, want := range []string{d.Version + " is installed, but this machine has no NVIDIA GPU", "0 passed, 1 failed, 16 not run"} {
			if !strings.Contains(words, want) {
				t.Errorf("the report lacks %q (%v):\n%s", want, err, report)
			}
		}
	})
}

// preloadDoubleEverywhere is for a command that passes no LD_PRELOAD to its programs, and makes its own
// containers. It puts a runc into a directory, which must come first in the command's PATH.
func preloadDoubleEverywhere(t *testing.T, dir string) {
	t.Helper()
	self, err := os.Executable()
	noError(t, err)
	run(t, "cp", "-a", "/etc", "/run/etc")
	putFile(t, "/run/etc/ld.so.preload", os.Getenv("LD_PRELOAD"))
	run(t, "mount", "-n", "--bind", "/run/etc", "/etc")
	noError(t, os.Symlink(self, filepath.Join(dir, "runc")))
}

// No kernel executes over the double, so the rows that judge a kernel's result must fail.
func TestTryRealFailsOnlyOnTheKernelsResult(t *testing.T) {
	try := program(t, "apportion-try")
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		dir := t.TempDir()
		preloadDoubleEverywhere(t, dir)

		cmd := exec.CommandContext(t.Context(), try, "--real", "--driver-root", m.Root)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
		want := map[string]string{
			"NVIDIA driver": "pass", "GPU": "pass", "nvidia-smi": "pass", "kubelet plugin": "pass",
			"two shares: CUDA": "not run", "two shares: NVML": "not run", "memory library: CUDA": "pass", "memory library: NVML": "pass",
		}
		claims := []string{"whole GPU", "share"}
		// Driver 535 cannot turn the MIG mode on for a claim, and reads no temperature or load from the double.
		exporter := "not run"
		if m.Branch > 535 {
			cmd.Args = append(cmd.Args, "--partition")
			claims = append(claims, "partition")
			exporter = "pass"
		}
		for _, claim := range claims {
			want[claim+": prepare"] = "pass"
			want[claim+": CDI spec"] = "pass"
			want[claim+": CUDA"] = "FAIL"
			want[claim+": exporter"] = exporter
			want[claim+": release"] = "pass"
		}
		delete(want, "share: release") // It stays for the map.

		output, err := cmd.CombinedOutput()
		got := map[string]string{}
		for _, row := range regexp.MustCompile(`(?m)^(pass|FAIL|not run) +(.{22})`).FindAllStringSubmatch(string(output), -1) {
			got[strings.TrimSpace(row[2])] = row[1]
		}
		if diff := cmp.Diff(want, got); diff != "" || cmd.ProcessState.ExitCode() != 1 {
			t.Errorf("got %v, want the status 1; rows (-want +got):\n%s\n%s", err, diff, output)
		}
		const message = "in the container: the kernel's results are wrong or missing"
		if got := strings.Count(strings.Join(strings.Fields(string(output)), " "), message); got != len(claims) {
			t.Errorf("%d rows say %q, want %d:\n%s", got, message, len(claims), output)
		}
	})
}

func TestLibcudaStartsInTheContainerOfTryReal(t *testing.T) {
	hook := program(t, "nvidia-cdi-hook")
	apportion := program(t, "apportion")
	forEachDriver(t, func(t *testing.T, d driver) {
		putNodes(t, "nvidia-uvm", "nvidiactl", "nvidia0")
		machine, gpus := d.fakeGPUs(t, "t4")
		spec, err := debianLayout(t, d).render(t, machine.NVML(), hook, gpus[0])
		noError(t, err)
		runtime, err := trycontainer.Find(t.Context(), t.TempDir(), apportion)
		noError(t, err)

		output, err := runtime.Run(t.Context(), []specs.ContainerEdits{spec.ContainerEdits, spec.Devices[0].ContainerEdits}, "check-pod")
		if !strings.Contains(string(output), `"call":"cuInit"`) {
			t.Errorf("libcuda did not get as far as the missing GPU: %v: %s", err, output)
		}
	})
}
