package nvidia

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/pkg/fake/fakeroot"
	"apportion.dev/apportion/pkg/gpu/cuda"
	"apportion.dev/apportion/pkg/gpu/measure"
)

// checkImage is what the container of a pod of "apportion check" is made from.
type checkImage struct{ tar, hook string }

// buildCheckImage builds the release image's root with apportion and testdata/compile-ptx.c. Call
// it before [forEachDriver].
func buildCheckImage(t *testing.T) checkImage {
	t.Helper()
	apportion := program(t, "apportion")
	dir := filepath.Join(filepath.Dir(apportion), "check-image")
	built := checkImage{tar: filepath.Join(dir, "root.tar"), hook: program(t, "nvidia-cdi-hook")}
	if _, err := os.Stat(built.tar); err == nil {
		return built
	}
	compiler := filepath.Join(filepath.Dir(apportion), "compile-ptx")
	run(t, "cc", "-o", compiler, "testdata/compile-ptx.c", "-ldl")
	if _, err := image.WriteRoot(t.Context(), dir, []image.File{
		{Path: "/usr/bin/apportion", Source: apportion}, {Path: "/usr/bin/compile-ptx", Source: compiler},
	}); err != nil {
		t.Fatal(err)
	}
	return built
}

// checkContainer is the root directory of a container.
type checkContainer string

// start makes a read-only container with the driver's libraries in a directory, and lets
// NVIDIA's hook create their links and the loader's cache.
func (i checkImage) start(t *testing.T, d driver, libraries string) checkContainer {
	t.Helper()
	bundle, err := os.MkdirTemp("/run", "bundle-")
	if err != nil {
		t.Fatal(err)
	}
	root := filepath.Join(bundle, "rootfs")
	run(t, "sh", "-ec", `
		cd "$1"
		mkdir -p rootfs/dev rootfs/proc "rootfs$3"
		tar -x -C rootfs -f "$2"
		cp "$4"/*.so."$5" "rootfs$3"
		mount -n --bind rootfs rootfs
		mount -n --bind /dev rootfs/dev
		mount -n --bind /proc rootfs/proc
		echo '{"root": {"path": "rootfs"}}' >config.json
		echo "{\"bundle\": \"$1\"}" | "$6" update-ldcache --ldconfig-path "$7/usr/sbin/ldconfig" --folder "$3"
		mount -n -o remount,bind,ro rootfs`,
		"sh", bundle, i.tar, libraries, d.LibraryDir, d.Version, i.hook, d.Root)
	return checkContainer(root)
}

// exec runs a program as nobody, without an environment.
func (c checkContainer) exec(t *testing.T, name string, args ...string) (stdout, stderr string, status int) {
	t.Helper()
	var out, errs strings.Builder
	cmd := exec.CommandContext(t.Context(), "/usr/bin/"+name, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = "/", []string{}, &out, &errs
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: string(c), Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// cuInit is called only after every function that check-pod uses was found in the library.
func TestCheckPodReportsTheErrorOfTheRealLibcuda(t *testing.T) {
	built := buildCheckImage(t)
	forEachDriver(t, func(t *testing.T, d driver) {
		number := fakeroot.CUDAVersion(d.Version)
		want := measure.Report{
			CUDAVersion: fmt.Sprintf("%d.%d", number/1000, number%1000/10),
			Error:       &measure.Error{Call: "cuInit", Code: 100, Name: "CUDA_ERROR_NO_DEVICE", Text: "no CUDA-capable device is detected"},
		}
		// Where Debian, Red Hat and GKE have the libraries. The image's loader searches none of them by itself.
		for _, libraries := range []string{strings.TrimPrefix(d.LibraryDir, d.Root), "/usr/lib64", "/home/kubernetes/bin/nvidia/lib64"} {
			stdout, stderr, status := built.start(t, d, libraries).exec(t, "apportion", "check-pod", "--allocate", "1024", "--hold")
			t.Logf("in %s:\n%s%s", libraries, stdout, stderr)
			var got measure.Report
			if err := json.Unmarshal([]byte(stdout), &got); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, got); diff != "" || status != 1 || strings.Count(stdout, "\n") != 1 {
				t.Errorf("exit status %d, want 1 and one line; report (-want +got):\n%s", status, diff)
			}
			if want := "apportion: cuInit: CUDA_ERROR_NO_DEVICE (100): no CUDA-capable device is detected\n"; stderr != want {
				t.Errorf("stderr is %q, want %q", stderr, want)
			}
		}
	})
}

func TestTheDriversCompilerAcceptsTheKernel(t *testing.T) {
	built := buildCheckImage(t)
	forEachDriver(t, func(t *testing.T, d driver) {
		container := built.start(t, d, "/usr/lib64")
		// Volta to Hopper.
		for _, target := range []string{"sm_70", "sm_75", "sm_80", "sm_86", "sm_89", "sm_90"} {
			stdout, stderr, status := container.exec(t, "compile-ptx", target, cuda.PTX)
			if size, err := strconv.Atoi(strings.TrimSpace(stdout)); status != 0 || err != nil || size == 0 {
				t.Errorf("%s: exit status %d:\n%s%s", target, status, stdout, stderr)
			}
		}
		broken := strings.Replace(cuda.PTX, "add.u64 %rd3", "add.u64 %r3", 1)
		if stdout, _, status := container.exec(t, "compile-ptx", "sm_90", broken); status != 1 || !strings.Contains(stdout, "'add'") {
			t.Errorf("a kernel with a register of the wrong width: exit status %d:\n%s", status, stdout)
		}
	})
}
