package vfio

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

const sound = "/dev/snd/controlC0"

// inVM is the display of the virtual machine of hack/test-vfio. Anywhere else the test is skipped: it
// would take a device from its driver.
func inVM(t *testing.T) board {
	if line, _ := os.ReadFile("/proc/cmdline"); !strings.Contains(string(line), "apportion.test-vfio") {
		t.Skip("make test-vfio runs it in a virtual machine")
	}
	return board{Machine{
		Root: "/", Host: "/", Proc: "/proc", Locks: "/tmp", Describe: func(int) string { return " of a test" },
		Write: InChild([]string{"sh", "-c", `printf %s "$1" >"$0"`}),
		Modprobe: func(ctx context.Context, module string) error {
			return exec.CommandContext(ctx, "modprobe", module).Run()
		},
	}, Group{"0000:01:00.0", []Function{{Address: "0000:01:00.0", Driver: "bochs-drm"}, {Address: "0000:01:00.1", Driver: "snd_hda_intel"}}}}
}

// attach does with nodes of its own what QEMU does, and returns the open container, group and device.
// The numbers are those of linux/vfio.h.
func attach(t *testing.T, gpu string, nodes []Node) (files []int) {
	const setIOMMU, setContainer, getDeviceFD, mapDMA, type1v2 = 0x3b66, 0x3b68, 0x3b6a, 0x3b71, 3
	dir := filepath.Join(t.TempDir(), "dev")
	must(t, os.Mkdir(dir, 0o700))
	for _, n := range nodes {
		path := filepath.Join(dir, filepath.Base(n.Path))
		must(t, unix.Mknod(path, unix.S_IFCHR|0o600, int(unix.Mkdev(n.Major, n.Minor))))
		fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
		must(t, err)
		files = append(files, fd)
	}
	ioctl := func(fd int, request uintptr, argument unsafe.Pointer) int {
		result, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument))
		if errno != 0 {
			t.Fatalf("ioctl %#x: %v", request, errno)
		}
		return int(result)
	}
	must(t, unix.IoctlSetPointerInt(files[1], setContainer, files[0]))
	must(t, unix.IoctlSetInt(files[0], setIOMMU, type1v2))
	memory, err := unix.Mmap(-1, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	must(t, err)
	// Its size and the flags for reading and writing, the address, the device's address, the length.
	ioctl(files[0], mapDMA, unsafe.Pointer(&[4]uint64{32 | 3<<32, uint64(uintptr(unsafe.Pointer(&memory[0]))), 0, 1 << 20}))
	return append(files, ioctl(files[1], getDeviceFD, unsafe.Pointer(&[]byte(gpu + "\x00")[0])))
}

func TestKernelGivesTheDeviceToAVMAndRefusesABusyGroup(t *testing.T) {
	b := inVM(t)
	b.roundTrip(t, func(nodes []Node) {
		// The group is busy until the device, which is last, is closed too.
		for _, fd := range attach(t, b.atBoot.GPU, nodes) {
			if err := b.Return(t.Context(), b.atBoot); !errors.Is(err, ErrBusy) || !b.IsLent(b.atBoot) {
				t.Fatalf("while a VM has the GPU: %v", err)
			}
			must(t, unix.Close(fd))
		}
	})
}

func TestKernelIsRestoredAfterAKillAtEachWrite(t *testing.T) {
	b := inVM(t)
	if writes, err := strconv.Atoi(os.Getenv("KILL_AFTER")); err == nil {
		t.Fatal("not killed: ", b.stopAfter(t.Context(), writes, func() { must(t, unix.Kill(os.Getpid(), unix.SIGKILL)) }))
	}
	for writes := 1; writes <= writesOfARoundTrip; writes++ {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run="+t.Name())
		child.Env = append(os.Environ(), fmt.Sprint("KILL_AFTER=", writes))
		if output, err := child.CombinedOutput(); child.ProcessState.ExitCode() != -1 {
			t.Fatalf("after %d writes: %v\n%s", writes, err, output)
		}
		must(t, b.Return(t.Context(), b.atBoot))
		b.wantAsAtBoot(t)
	}
}

// openSound waits for the card, which its driver registers some time after the bind.
func openSound(t *testing.T) *os.File {
	for deadline := time.Now().Add(time.Minute); ; <-time.After(50 * time.Millisecond) {
		if file, err := os.Open(sound); err == nil || time.Now().After(deadline) {
			must(t, err)
			return file
		}
	}
}

func TestKernelHolderIsNamedBeforeAnyWrite(t *testing.T) {
	b := inVM(t)
	held := openSound(t)
	err := b.Lend(t.Context(), b.atBoot)
	if want := fmt.Sprintf("process %d (vfio.test) of a test", os.Getpid()); !errors.Is(err, ErrHeld) || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %s", err, want)
	}
	must(t, held.Close())
	b.wantAsAtBoot(t)
}

func TestKernelHangsForAHolderThatCameAfterTheSearch(t *testing.T) {
	b := inVM(t)
	held, blind := openSound(t), b
	blind.Proc = t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	blind.Write = func(lock *os.File, path, value string) error {
		if strings.HasSuffix(path, "snd_hda_intel/unbind") {
			time.AfterFunc(3*time.Second, cancel)
		}
		return b.Write(lock, path, value)
	}
	if err := blind.Lend(ctx, b.atBoot); !errors.Is(err, ErrHangs) {
		t.Fatalf("lend: %v", err)
	}
	if err := b.Return(t.Context(), b.atBoot); !errors.Is(err, ErrHangs) {
		t.Fatalf("return while the kernel waits: %v", err)
	}
	// The inventory reads on meanwhile, and must not hang too.
	_, _, err := inventory.IOMMUGroup(b.sysfs(), b.atBoot.GPU)
	must(t, errors.Join(err, held.Close()))
	lock, err := atomicfile.Lock(t.Context(), "/tmp/vfio-"+b.atBoot.GPU, func() error { return nil })
	must(t, err)
	must(t, errors.Join(lock.Close(), b.Return(t.Context(), b.atBoot)))
	b.wantAsAtBoot(t)
}

func TestKernelGroupWithAForeignDeviceIsRefused(t *testing.T) {
	if _, err := inVM(t).Inspect("0000:02:01.0"); err == nil || !strings.Contains(err.Error(), "with the device at 0000:02:02.0") {
		t.Errorf("two devices behind a PCI bridge: %v", err)
	}
}
