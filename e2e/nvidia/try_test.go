package nvidia

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"tags.cncf.io/container-device-interface/specs-go"

	trycontainer "apportion.dev/apportion/internal/try/container"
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
		for _, want := range []string{d.Version + " is installed, but this machine has no NVIDIA GPU", "0 passed, 1 failed, 14 not run"} {
			if !strings.Contains(words, want) {
				t.Errorf("the report lacks %q (%v):\n%s", want, err, report)
			}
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
