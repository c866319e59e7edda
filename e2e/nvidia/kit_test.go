package nvidia

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// buildKit returns the directory that "make gpu-kit" fills.
func buildKit(t *testing.T) string {
	t.Helper()
	skipUnlessPossible(t)
	if !isolated() {
		noError(t, once("kit", func() error {
			if output, err := exec.CommandContext(t.Context(), "make", "-C", "../..", "gpu-kit").CombinedOutput(); err != nil {
				return fmt.Errorf("make gpu-kit: %w\n%s", err, output)
			}
			return nil
		}))
	}

	kit, err := filepath.Abs("../../bin/gpu-kit")
	noError(t, err)
	return kit
}

// bareMachine has an empty directory with some of the kit's files, and no programs but tar and xz.
type bareMachine struct{ home, tools, libraries string }

func newBareMachine(t *testing.T, kit, pattern string) bareMachine {
	t.Helper()
	b := bareMachine{home: t.TempDir(), tools: t.TempDir()}
	run(t, "sh", "-ec", `cp "$1"/run.sh "$1"/`+pattern+` "$2"; ln -s "$(command -v tar)" "$(command -v xz)" "$3"`, "sh", kit, b.home, b.tools)
	return b
}

func (b bareMachine) run(t *testing.T, wantStatus int, command ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir = b.home
	cmd.Env = []string{"PATH=" + b.tools, "LD_LIBRARY_PATH=" + b.libraries}
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != wantStatus {
		t.Errorf("%s has ended with %v, want the status %d:\n%s", command, err, wantStatus, output)
	}
	return string(output)
}

func wantIn(t *testing.T, output string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(output) {
			t.Errorf("nothing matches %q in:\n%s", pattern, output)
		}
	}
}

func TestTheKitsSuiteRunsOverTheDouble(t *testing.T) {
	kit := buildKit(t)
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		b := newBareMachine(t, kit, "suite-1.xz")
		preloadDoubleEverywhere(t, b.tools)
		flags := []string{"--driver-root=" + m.Root, "--no-kernels"}
		script := append([]string{"./run.sh"}, flags...)
		wantIn(t, b.run(t, 2, script...), "missing in .: cluster-1.xz cluster-2.xz")
		wantIn(t, b.run(t, 1, append(script, "refusals")...), `no test "refusals"; valid values: try-real, refusal, `)

		t.Log("a claim would turn off the MIG mode of the first GPU, so only the second is tested")
		m.smi("-i", "0", "-mig", "1")
		wantIn(t, b.run(t, 1, append(script, "--gpu=0", "suite")...), "no GPU can be tested. GPU 0 is left alone: its MIG mode is on")
		output := b.run(t, 0, append(script, "suite")...)
		t.Log(output)
		if got := m.smi("--query-gpu=mig.mode.current", "--format=csv,noheader"); got != "Enabled\nDisabled\n" {
			t.Errorf("the MIG modes are %q afterwards", got)
		}

		got := map[string][]string{}
		for _, row := range regexp.MustCompile(`(?m)^(pass|FAIL|skipped) +(\S+)`).FindAllStringSubmatch(output, -1) {
			got[row[1]] = append(got[row[1]], row[2])
		}
		want := map[string][]string{
			"pass":    {"refusal", "full", "sizes", "count", "pools", "kill", "nvml"},
			"skipped": {"try-real", "context", "programs", "bill", "neighbor", "mps"},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("verdicts (-want +got):\n%s", diff)
		}

		report := run(t, "sh", "-c", `cat "$0"/apportion-report-*.txt`, b.home)
		if report != output || strings.Contains(report, gpuUUID(1)) {
			t.Errorf("the report differs from the output, or has a UUID:\n%s", report)
		}

		t.Log("without the library's refusal, that test fails, and the next one still runs")
		programs := filepath.Join(b.home, "apportion-gpu")
		run(t, "sh", "-ec", `cp -r ../../pkg/node/sharelib/c /run/c; sed -i 's/if (!fits)/if (!fits \&\& false)/' /run/c/ioctl.c; /run/c/build.sh "$0"/libapportion-share.so`, programs)
		b.tools += ":" + programs + "/fallback"
		output = b.run(t, 1, slices.Concat([]string{programs + "/gpu.test", "--programs", programs}, flags, []string{"refusal", "sizes"})...)
		wantIn(t, output, "FAIL +refusal", "pass +sizes")
	})
}

// Hosted GPU machines have the driver in a directory that only two variables name.
func TestTheKitsSuiteFindsADriverInUsrLocalNvidia(t *testing.T) {
	kit := buildKit(t)
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		const driverDir = "/usr/local/nvidia"
		noError(t, os.MkdirAll(m.Root+driverDir, 0o755))
		m.move(t, driverDir+"/lib64", driverDir+"/bin")
		run(t, "mount", "-n", "-t", "overlay", "-o", "lowerdir="+m.Root+"/usr/local:/usr/local", "overlay", "/usr/local")

		b := newBareMachine(t, kit, "suite-1.xz")
		preloadDoubleEverywhere(t, b.tools)
		b.tools += ":" + driverDir + "/bin"
		b.libraries = driverDir + "/lib64"
		// Without kernels, the test of MPS ends as skipped, once its clients have met their memory limits.
		wantIn(t, b.run(t, 0, "./run.sh", "--no-kernels", "refusal", "sizes", "mps"), "pass +refusal", "pass +sizes", "skipped +mps", "no CUDA kernel executes")
	})
}

// The fake driver is in /usr and /dev, where the chart finds a real one.
func TestTheKitsDemoRunsOverAnInstalledDriver(t *testing.T) {
	kit := buildKit(t)
	b := newBareMachine(t, kit, "*.xz")
	// The path must be the same in containers, which have a /tmp of their own.
	dir, err := os.MkdirTemp("/var/tmp", "kit-")
	noError(t, err)
	t.Cleanup(func() { noError(t, os.RemoveAll(dir)) })
	for _, name := range []string{"dev", "proc", "sys"} {
		noError(t, os.Mkdir(filepath.Join(dir, name), 0o755))
	}

	spec := fakegpu.Spec{Node: "home", GPUs: []string{"h200-sxm5-141gb", "h200-sxm5-141gb"}, Library: buildProgram(t, "libnvidia-ml.so")}
	fake, err := fakegpu.Create(filepath.Join(dir, "machine"), spec)
	noError(t, err)
	noError(t, fake.SetMIGMode("0", true))
	before, err := fake.Summary()
	noError(t, err)

	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--propagation=private", "--net", "--pid", "--kill-child", "--mount-proc",
		"./isolate.sh", dir, "testdata/demo-over-fake.sh", fake.Dir(), b.home, b.tools)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	printed, err := cmd.CombinedOutput()
	output := string(printed)
	t.Log(output)
	noError(t, err)

	wantIn(t, output, "a kubelet runs on this machine", "GPU 1, NVIDIA H200. GPU 0 is left alone", `NVIDIA H200, 19[34]\d\d`, `partition +skipped`)
	for _, row := range []string{"gpu", "share", "overrun", "mps", "metrics", "limits"} {
		wantIn(t, output, `(?m)^`+row+` +pass`)
	}
	if strings.Contains(output, before.GPUs[1].UUID) {
		t.Error("the output has a UUID")
	}

	after, err := fake.Summary()
	noError(t, err)
	if diff := cmp.Diff(before.GPUs, after.GPUs); diff != "" {
		t.Errorf("the GPUs have changed (-before +after):\n%s", diff)
	}
}
