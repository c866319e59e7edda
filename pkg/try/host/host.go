// Package host decides whether this machine may be tested, and on which GPU, and checks afterwards
// that the GPU's MIG mode is as it was. It asks NVML itself, so it does not depend on the plugin
// that is being tested.
package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/driverfiles"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nvmlcalls"
	"apportion.dev/apportion/pkg/node/mig"
)

// Options are what the user allows.
type Options struct {
	// Root is the directory below which the NVIDIA driver is searched for.
	Root string
	// Indexes are those of the GPUs that may be chosen; all may if it is empty.
	Indexes []int
	// Busy accepts a GPU with other CUDA work, and Partition allows a change of the MIG mode.
	Busy, Partition bool
}

// Host is a machine with an NVIDIA driver.
type Host struct {
	Options
	Driver driverfiles.Installation
	// Calls knows what NVML has returned to this process.
	Calls *nvmlcalls.Tracker
	lib   nvml.Interface
}

// Open returns one sentence if the machine must not be tested. It loads nothing yet.
func Open(o Options) (*Host, error) {
	root, err := filepath.Abs(o.Root)
	if err != nil {
		return nil, fmt.Errorf("--driver-root: %w", err)
	}
	o.Root = root
	search := driverfiles.Search{Dir: root, Auto: true}
	if err := search.Unsupported(); err != nil {
		return nil, err
	}

	driver, err := search.Find()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("no NVIDIA driver was found below %s: install one, name its directory with --driver-root, or leave out --real to use fake GPUs", root)
	case err != nil:
		return nil, err
	case o.Partition && os.Geteuid() != 0:
		return nil, errors.New("--partition changes the MIG mode, which needs root: run it with sudo")
	case o.Partition && IsNode():
		return nil, errors.New(`--partition is refused where a kubelet runs, because a pod could get the GPU at any time: use "apportion check" on a node`)
	}

	lib := inventory.OpenLibrary("", root)
	lib.FindRoot = true
	return &Host{Options: o, Driver: driver, Calls: nvmlcalls.Track(lib), lib: lib}, nil
}

// LibraryPath returns the variables with which a program outside a container finds the NVIDIA driver.
func (h *Host) LibraryPath() []string {
	// A directory that has a C library is either searched already, or belongs to another system.
	libraries := filepath.Dir(h.Driver.Library)
	if _, err := os.Stat(filepath.Join(libraries, "libc.so.6")); err != nil {
		return []string{"LD_LIBRARY_PATH=" + libraries}
	}
	return nil
}

// IsNode reports whether this process runs beside a kubelet or in a pod.
func IsNode() bool {
	return hasKubelet(os.DirFS("/proc")) || os.Getenv("KUBERNETES_SERVICE_HOST") != ""
}

// hasKubelet also knows the programs of k3s and MicroK8s, which have a kubelet built in.
func hasKubelet(proc fs.FS) bool {
	files, _ := fs.Glob(proc, "[0-9]*/comm") // The pattern is valid.
	return slices.ContainsFunc(files, func(file string) bool {
		content, _ := fs.ReadFile(proc, file)            // The process may have ended.
		name := strings.TrimPrefix(string(content), ".") // NixOS runs ".NAME-wrapped".
		return strings.HasPrefix(name, "kubelet") || strings.HasPrefix(name, "kubelite") || strings.HasPrefix(name, "k3s")
	})
}

// patience is longer than NVML takes to open eight GPUs without persistence mode.
const patience = time.Minute

// withNVML calls use with NVML initialized. A call of NVML cannot be interrupted, so one that hangs is
// left to end with the process.
func withNVML[T any](ctx context.Context, h *Host, use func() (T, error)) (T, error) {
	var result, none T
	done := make(chan error, 1)
	go func() {
		end, err := inventory.OpenNVML(h.lib)
		if err == nil {
			result, err = use()
			end()
		}
		done <- err
	}()

	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, ctx.Err()
	case <-time.After(patience):
		return none, errors.New("the NVIDIA driver has not answered for a minute; check whether nvidia-smi does")
	}
}

// Read returns the facts about all GPUs.
func (h *Host) Read(ctx context.Context) (inventory.Node, error) {
	sysfs := inventory.SysFS(h.Root)
	node, err := withNVML(ctx, h, func() (inventory.Node, error) {
		source := inventory.NewNVML(inventory.Options{Library: h.lib, SysFS: sysfs})
		node, err := source.Snapshot(ctx)
		return node, errors.Join(err, source.Close())
	})

	switch {
	case len(node.GPUs) == 0 && inventory.GPUsOnBus(sysfs) == 0 && (err == nil || errors.Is(err, nvml.ERROR_DRIVER_NOT_LOADED)):
		return node, fmt.Errorf("NVIDIA driver %s is installed, but this machine has no NVIDIA GPU on its PCI bus", h.Driver.Version())
	case err == nil && node.Problem != "":
		return node, errors.New(node.Problem)
	}
	return node, err
}

// PartitionUUID returns the UUID of a partition that exists.
func (h *Host) PartitionUUID(ctx context.Context, p inventory.Partition) (string, error) {
	return withNVML(ctx, h, func() (string, error) {
		instance, found, err := mig.New(h.lib).Find(ctx, p)
		if err == nil && !found {
			err = fmt.Errorf("the partition %s does not exist", p)
		}
		return instance.UUID, err
	})
}

// CheckMIGOff fails unless the MIG mode of a GPU is known to be off.
func (h *Host) CheckMIGOff(ctx context.Context, uuid string) error {
	off, err := withNVML(ctx, h, func() (bool, error) {
		device, ret := inventory.Handle(h.lib, uuid)
		return ret == nvml.SUCCESS && h.migIsOff(device), nil
	})
	if err == nil && !off {
		return errors.New("the MIG mode is on, or cannot be read")
	}
	return err
}

// Restore removes the test's partition, and no other, and turns the MIG mode off. Nothing else that
// changes partitions may still be running.
func (h *Host) Restore(ctx context.Context, p inventory.Partition) error {
	_, err := withNVML(ctx, h, func() (struct{}, error) {
		manager := mig.New(h.lib)
		if err := manager.Remove(ctx, p); err != nil {
			return struct{}{}, err
		}
		return struct{}{}, manager.EnsureWhole(ctx, p.GPU)
	})
	if err != nil {
		return err
	}
	return h.CheckMIGOff(ctx, p.GPU)
}
