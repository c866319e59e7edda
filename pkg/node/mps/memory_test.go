package mps

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"

	"apportion.dev/apportion/pkg/gpu/release"
)

// devShm is the directory on the host that a claim's containers have at /dev/shm.
func devShm(dir, gpu string, claim types.UID) string {
	return Edits(dir, gpu, claim, 0, 0).Mounts[1].HostPath
}

func isolated(t *testing.T) (Options, string) {
	t.Helper()
	root, gpus := newMachine(t, outsideTmp(t), 1)
	self, err := os.Executable()
	must(t, err)
	return Options{Dir: shared(t), DriverRoot: root, Isolate: true, SharedMemoryBytes: 1 << 20, Self: []string{self, "enter"}}, gpus[0]
}

func awaitContent(t *testing.T, file, want string) {
	t.Helper()
	err := wait.PollUntilContextTimeout(t.Context(), 10*time.Millisecond, 20*time.Second, true, func(context.Context) (bool, error) {
		got, err := os.ReadFile(file)
		return err == nil && string(got) == want, nil
	})
	if err != nil {
		t.Fatalf("%s does not have %q", file, want)
	}
}

// A user namespace has no permission events of fanotify.
func TestAClaimSeesOnlyItsOwnFilesAndThoseOfTheServer(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	o, gpu := isolated(t)
	server := devShm(o.Dir, gpu, "")
	r := start(t, o)
	r.acquire(gpu, "a")
	must(t, os.WriteFile(filepath.Join(devShm(o.Dir, gpu, "a"), "batch"), nil, 0o666))
	must(t, os.WriteFile(filepath.Join(server, "of-an-older-pod"), nil, 0o666))

	must(t, os.WriteFile(filepath.Join(server, "cuda.shm.0.1"), []byte("first"), 0o666))
	awaitContent(t, filepath.Join(devShm(o.Dir, gpu, "a"), "cuda.shm.0.1"), "first")
	r.acquire(gpu, "b")
	for claim, want := range map[types.UID][]string{"a": {"batch", "cuda.shm.0.1"}, "b": {"cuda.shm.0.1"}, "": {"cuda.shm.0.1", "of-an-older-pod"}} {
		if got := files(t, devShm(o.Dir, gpu, claim)); !slices.Equal(got, want) {
			t.Errorf("the claim %q sees %q, want %q", claim, got, want)
		}
	}

	// The claim b ends while no supervisor runs, and the next server has a file of the same name.
	r.stop()
	must(t, r.Release(t.Context(), gpu, "b"))
	r = start(t, o)
	r.await(gpu, ready)
	must(t, os.Remove(filepath.Join(server, "cuda.shm.0.1")))
	must(t, os.WriteFile(filepath.Join(server, "cuda.shm.0.1"), []byte("second"), 0o666))
	awaitContent(t, filepath.Join(devShm(o.Dir, gpu, "a"), "cuda.shm.0.1"), "second")
	if gone(filepath.Join(devShm(o.Dir, gpu, "a"), "batch")) || !gone(devShm(o.Dir, gpu, "b")) {
		t.Error("a restart must keep the files of the claims that run, and only those")
	}

	r.release(gpu, "a")
	if left := files(t, o.Dir); len(left) > 0 {
		t.Errorf("left are %q", left)
	}
}

func TestAContainerOfTheLastReleaseKeepsItsFilesAndSeesNoClaims(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	o, gpu := isolated(t)
	old := devShm(o.Dir, gpu, "")
	must(t, os.MkdirAll(old, 0o755))
	must(t, unix.Mount("tmpfs", old, "tmpfs", 0, ""))
	must(t, os.WriteFile(filepath.Join(old, "kept"), nil, 0o666))
	must(t, users{gpu: {"old"}}.save(o.Dir))
	container := outsideTmp(t)
	must(t, unix.Mount(old, container, "", unix.MS_BIND, ""))
	t.Cleanup(func() { must(t, unix.Unmount(container, unix.MNT_DETACH)) })

	r := start(t, o)
	r.acquire(gpu, "new")
	must(t, os.WriteFile(filepath.Join(devShm(o.Dir, gpu, "new"), "batch"), nil, 0o666))

	if running, restarted := files(t, container), files(t, old); !slices.Equal(running, []string{"kept"}) || len(restarted) > 0 {
		t.Errorf("the old container sees %q, and after a restart %q", running, restarted)
	}
}

func TestAServerWaitsUntilTheClaimsHaveItsFile(t *testing.T) {
	f := folder{path: filepath.Join(t.TempDir(), anyGPU)}
	must(t, errors.Join(f.prepare(), f.addClaim("a")))
	group, err := watchOpens(f.server())
	if err != nil {
		t.Skipf("fanotify has no permission events here: %v", err)
	}
	must(t, group.Close())
	stop, err := f.followServers(t.Context())
	must(t, err)
	defer stop()

	for _, name := range []string{"cuda.shm.0.1", "cuda.shm.0.2", "cuda.shm.0.3"} {
		must(t, os.WriteFile(filepath.Join(f.server(), name), nil, 0o666))
		if gone(filepath.Join(f.shmOf("a"), name)) {
			t.Errorf("%s was created before the claim had it", name)
		}
	}
}

// withFailingCall runs the calling test again in a process in which a system call fails, and returns true there.
func withFailingCall(t *testing.T, call uint32, with unix.Errno) bool {
	t.Helper()
	const mark = "APPORTION_TEST_FAILING_CALL"
	if os.Getenv(mark) == "" {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), mark+"=1")
		if output, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, output)
		}
		return false
	}

	failCall(t, call, with)
	return true
}

// failCall makes a system call fail for good in this process.
func failCall(t *testing.T, call uint32, with unix.Errno) {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	must(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))

	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(with)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, err := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&program))); err != 0 {
		t.Fatal(err)
	}
}

func TestMPSWorksWithoutAFreeInotifyInstance(t *testing.T) {
	if !withFailingCall(t, unix.SYS_INOTIFY_INIT1, unix.EMFILE) {
		return
	}
	root, gpus := newMachine(t, t.TempDir(), 1)
	o := Options{Dir: shortDir(t), DriverRoot: root, Requests: release.Folder(t.TempDir())}
	r := start(t, o)
	r.acquire(gpus[0], "a")

	must(t, o.Requests.Ask(release.Request{Until: time.Now().Add(time.Hour)}))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := release.Free(ctx, filepath.Join(o.Dir, gpus[0])); err != nil {
		t.Errorf("the daemon does not end for a release: %v", err)
	}
}

func TestAShortageIsNoReasonToGoOnWithoutMPS(t *testing.T) {
	// Starting a program needs a pipe.
	if !withFailingCall(t, unix.SYS_PIPE2, unix.EMFILE) {
		return
	}
	root, gpus := newMachine(t, t.TempDir(), 1)
	r := start(t, Options{Dir: shortDir(t), DriverRoot: root})

	if err := r.acquireUnlimited(t.Context(), gpus[0], "a"); err == nil || errors.Is(err, ErrUnavailable) {
		t.Errorf("want an error with which the kubelet tries again, got %v", err)
	}
}
