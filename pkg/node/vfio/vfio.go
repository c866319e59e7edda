// Package vfio moves a GPU's PCI functions from their kernel drivers to VFIO and back, through sysfs.
//
// Both ways are idempotent, and go on from wherever either was interrupted. The kernel's rules that
// they rest on are tested against a real kernel, in QEMU. The package knows neither NVML nor claims.
package vfio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// Machine is a node's kernel.
type Machine struct {
	// Root is the directory with its sys and dev, and Host the one with its lib/modules.
	Root, Host string
	// Proc shows all its processes, and Describe says more about one, such as its pod.
	Proc     string
	Describe func(pid int) string
	// Locks is a directory for a lock file of each GPU.
	Locks string
	// Write writes to a file of sysfs, as [InChild] does.
	Write Writer
	// Modprobe loads a kernel module.
	Modprobe func(ctx context.Context, module string) error
}

// Group is how a GPU was bound before it was lent. It is stored in claim records.
type Group struct {
	// GPU is the PCI address of the GPU itself.
	GPU       string     `json:"gpu"`
	Functions []Function `json:"functions"`
}

// Function is one PCI function of a GPU's board, such as its audio.
type Function struct {
	Address string `json:"address"`
	// Driver and Override are empty if it had none.
	Driver   string `json:"driver,omitempty"`
	Override string `json:"override,omitempty"`
}

// ErrBusy means that a virtual machine still has the GPU.
var ErrBusy = errors.New("a virtual machine still has the GPU")

func (m Machine) sysfs() fs.FS { return os.DirFS(filepath.Join(m.Root, "sys")) }

func (m Machine) device(address string, file ...string) string {
	return filepath.Join(m.Root, "sys/bus/pci/devices", address, filepath.Join(file...))
}

func (m Machine) driverDir(driver string) string {
	return filepath.Join(m.Root, "sys/bus/pci/drivers", driver)
}

// Driver is the kernel driver that has a function, empty if none has.
func (m Machine) Driver(address string) string { return inventory.KernelDriver(m.sysfs(), address) }

func (m Machine) override(address string) (string, error) {
	data, err := os.ReadFile(m.device(address, "driver_override"))
	return strings.TrimPrefix(strings.TrimSpace(string(data)), "(null)"), err
}

// Inspect returns how the GPU at an address is bound now. It changes nothing.
func (m Machine) Inspect(gpu string) (Group, error) {
	s, err := m.open(gpu)
	if err != nil {
		return Group{}, err
	}
	defer s.close()
	_, addresses, err := inventory.IOMMUGroup(m.sysfs(), gpu)
	if err != nil {
		return Group{}, fmt.Errorf("the GPU at %s cannot go to a virtual machine: %w", gpu, err)
	}
	g := Group{GPU: gpu}
	for _, address := range addresses {
		override, err := m.override(address)
		if err != nil {
			return Group{}, err
		}
		g.Functions = append(g.Functions, Function{Address: address, Driver: m.Driver(address), Override: override})
	}
	return g, nil
}

// IsLent says whether VFIO has all functions.
func (m Machine) IsLent(g Group) bool {
	return !slices.ContainsFunc(g.Functions, func(f Function) bool { return !inventory.IsVFIO(m.Driver(f.Address)) })
}

// Lend binds the functions to VFIO. It first fails if a process has one of them open, as an unbind
// would wait for it and cannot be interrupted. nodes are further device nodes of the GPU.
func (m Machine) Lend(ctx context.Context, g Group, nodes ...Node) error {
	s, err := m.open(g.GPU)
	if err != nil {
		return err
	}
	defer s.close()
	if err := m.load(ctx, "vfio_iommu_type1"); err != nil {
		return err
	}
	moving := slices.DeleteFunc(slices.Clone(g.Functions), func(f Function) bool { return inventory.IsVFIO(m.Driver(f.Address)) })
	drivers := make([]string, len(moving))
	for i, f := range moving {
		if drivers[i], err = m.vfioDriver(ctx, f.Address); err != nil {
			return err
		}
	}
	if err := m.checkUnused(moving, nodes); err != nil {
		return err
	}
	for i, f := range moving {
		// With the override no other driver takes the function while it is free.
		if err := s.write(ctx, m.device(f.Address, "driver_override"), drivers[i]); err != nil {
			return err
		}
		if err := s.unbind(ctx, f.Address); err != nil {
			return err
		}
		if err := s.bind(ctx, f.Address, drivers[i]); err != nil {
			return err
		}
	}
	return nil
}

// Return gives each function the driver that it had. It fails with [ErrBusy], and changes nothing,
// while the group is open: the unbind would wait, and no other driver would take a function.
func (m Machine) Return(ctx context.Context, g Group) error {
	s, err := m.open(g.GPU)
	if err != nil {
		return err
	}
	defer s.close()
	ours := slices.DeleteFunc(slices.Clone(g.Functions), func(f Function) bool {
		_, err := os.Lstat(m.device(f.Address))
		return inventory.IsVFIO(f.Driver) || errors.Is(err, fs.ErrNotExist) // An administrator's, or gone from the bus.
	})
	if err := m.checkNotBusy(g.GPU, ours); err != nil {
		return err
	}
	var errs []error
	for _, f := range ours {
		// One function that fails must not leave the others without their drivers.
		if errs = append(errs, s.restore(ctx, f)); s.hangs {
			break
		}
	}
	return errors.Join(errs...)
}

func (s *session) restore(ctx context.Context, f Function) error {
	if inventory.IsVFIO(s.Driver(f.Address)) {
		if err := s.unbind(ctx, f.Address); err != nil {
			return err
		}
	}
	override, err := s.override(f.Address)
	if err == nil && override != f.Override {
		// An empty write would change nothing.
		err = s.write(ctx, s.device(f.Address, "driver_override"), cmp.Or(f.Override, "\n"))
	}
	if err != nil || f.Driver == "" || s.Driver(f.Address) != "" {
		return err
	}
	// A driver that was unloaded meanwhile takes the function when it is loaded again.
	if _, err := os.Stat(s.driverDir(f.Driver)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return s.bind(ctx, f.Address, f.Driver)
}

func (s *session) unbind(ctx context.Context, address string) error {
	if driver := s.Driver(address); driver != "" {
		return s.write(ctx, filepath.Join(s.driverDir(driver), "unbind"), address)
	}
	return nil
}

// bind names the driver, because a write to drivers_probe also succeeds without binding.
func (s *session) bind(ctx context.Context, address, driver string) error {
	err := s.write(ctx, filepath.Join(s.driverDir(driver), "bind"), address)
	if err != nil && !s.hangs {
		return fmt.Errorf("%w; dmesg on the node says why %s does not take the device", err, driver)
	}
	return err
}

func (m Machine) checkNotBusy(gpu string, functions []Function) error {
	lent := slices.DeleteFunc(slices.Clone(functions), func(f Function) bool { return !inventory.IsVFIO(m.Driver(f.Address)) })
	if len(lent) == 0 {
		return nil
	}
	group, err := m.groupNode(gpu)
	if err != nil {
		return err
	}
	if err := m.checkUnused(lent, []Node{group}); err != nil {
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	// The kernel also knows of a holder that has closed the group and kept the device.
	file, err := os.OpenFile(filepath.Join(m.Root, group.Path), os.O_RDWR, 0)
	switch {
	case errors.Is(err, syscall.EBUSY):
		return fmt.Errorf("%w: %s is in use", ErrBusy, group.Path)
	case err != nil:
		return nil // Without a node to ask, the search for holders has to do.
	}
	return file.Close()
}
