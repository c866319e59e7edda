// Package passthrough takes a GPU from the NVIDIA driver for a virtual machine, and gives it back. It
// adds to package vfio what only NVIDIA's GPUs need, and knows no claims.
package passthrough

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/gpu/driverfiles"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/cdi"
	"apportion.dev/apportion/pkg/node/driverroot"
	"apportion.dev/apportion/pkg/node/vfio"
)

const (
	// letGoWithin is how long monitoring gets to close NVML, and then any other process: the end of
	// a short reading cannot be awaited. backWithin is how long NVML gets to list a GPU again.
	letGoWithin = 3 * time.Second
	backWithin  = 5 * time.Second
	lookAgain   = 250 * time.Millisecond
	// rebindWithin is three times what an H100 SXM5 is reported to take.
	rebindWithin = 90 * time.Second
	// nvidiaMajor is the major number of /dev/nvidiaN.
	nvidiaMajor = 195
)

// Loan is all that is needed to give a GPU back. It is stored in claim records.
type Loan struct {
	vfio.Group
	// UUID is empty for a GPU that an administrator has bound to VFIO.
	UUID string `json:"uuid,omitempty"`
	// Persistent is true if its persistence mode was on.
	Persistent bool `json:"persistent,omitempty"`
	// IOMMUFD is true if the claim prefers that interface.
	IOMMUFD bool `json:"iommuFD,omitempty"`
}

// Lender lends GPUs. Its caller holds the GPU.
type Lender struct {
	Machine vfio.Machine
	Library nvml.Interface
	Driver  driverfiles.Search
}

// withGPU calls f if NVML has the loan's GPU at its address.
func (l *Lender) withGPU(loan Loan, f func(nvml.Device)) error {
	end, err := inventory.OpenNVML(l.Library)
	if err != nil {
		return err
	}
	defer end()
	device, ret := l.Library.DeviceGetHandleByPciBusId(loan.GPU)
	uuid := ""
	if ret == nvml.SUCCESS {
		uuid, ret = device.GetUUID()
	}
	if uuid == loan.UUID {
		f(device)
		// If a read in f got no answer, this one fails at once.
		if _, again := device.GetUUID(); again == inventory.NoAnswer {
			ret = again
		}
	}
	switch {
	case ret != nvml.SUCCESS:
		return fmt.Errorf("find GPU %s at %s: %w", loan.UUID, loan.GPU, ret)
	case uuid != loan.UUID:
		return fmt.Errorf("the GPU at %s is %s and not %s; delete the pod so that it is scheduled again", loan.GPU, uuid, loan.UUID)
	}
	return nil
}

// Inspect completes a loan that has its GPU's address and UUID. It changes nothing.
func (l *Lender) Inspect(loan *Loan) (err error) {
	sysfs := filepath.Join(l.Machine.Root, "sys")
	if !slices.ContainsFunc(inventory.PCIDevices(os.DirFS(sysfs)), func(d inventory.PCIDevice) bool { return d.PCIBusID == loan.GPU }) {
		return fmt.Errorf("%s has no NVIDIA GPU at %s; check lspci on the node, and --kernel-root", sysfs, loan.GPU)
	}
	if loan.Group, err = l.Machine.Inspect(loan.GPU); err != nil || loan.UUID == "" {
		return err
	}
	return l.withGPU(*loan, func(device nvml.Device) {
		mode, ret := device.GetPersistenceMode()
		loan.Persistent = ret == nvml.SUCCESS && mode == nvml.FEATURE_ENABLED
	})
}

// IsLent says whether a virtual machine could use the GPU now.
func (l *Lender) IsLent(loan Loan) bool { return l.Machine.IsLent(loan.Group) }

// Lend binds the GPU to VFIO. whole is called first if the NVIDIA driver still has it.
func (l *Lender) Lend(ctx context.Context, loan Loan, whole func(context.Context) error) error {
	var nodes []vfio.Node
	if l.Machine.Driver(loan.GPU) == "nvidia" {
		if loan.UUID == "" {
			return fmt.Errorf("the GPU at %s was bound to VFIO by an administrator, and no longer is; bind it again, or delete the pod", loan.GPU)
		}
		err := l.withGPU(loan, func(device nvml.Device) {
			if minor, ret := device.GetMinorNumber(); ret == nvml.SUCCESS {
				nodes = []vfio.Node{{Major: nvidiaMajor, Minor: uint32(minor)}}
			}
		})
		if err == nil {
			err = whole(ctx)
		}
		if err == nil {
			err = l.setPersistence(ctx, loan, "0")
		}
		if err != nil {
			return err
		}
	}
	return l.paused(ctx, func(ctx context.Context) (err error) {
		// The poll only ends with the last error of Lend.
		_ = wait.PollUntilContextTimeout(ctx, lookAgain, letGoWithin, true, func(context.Context) (bool, error) {
			err = l.Machine.Lend(ctx, loan.Group, nodes...)
			return !errors.Is(err, vfio.ErrHeld), nil
		})
		if errors.Is(err, vfio.ErrHeld) {
			return fmt.Errorf("%w; stop that, or keep it off the nodes with passthrough", err)
		}
		return err
	})
}

// Return binds the GPU to the NVIDIA driver again. A GPU that NVML then does not list is no error:
// nothing more can be undone, and its health says that it is lost.
func (l *Lender) Return(ctx context.Context, loan Loan) error {
	if loan.UUID == "" || l.Machine.Driver(loan.GPU) == "nvidia" {
		// NVML's list does not change, so monitoring goes on.
		ctx, cancel := context.WithTimeout(ctx, rebindWithin)
		defer cancel()
		if err := l.Machine.Return(ctx, loan.Group); err != nil || loan.UUID == "" {
			return err
		}
	} else if err := l.paused(ctx, func(ctx context.Context) error { return l.Machine.Return(ctx, loan.Group) }); err != nil {
		return err
	}
	var err error
	_ = wait.PollUntilContextTimeout(ctx, lookAgain, backWithin, true, func(context.Context) (bool, error) {
		err = l.withGPU(loan, func(nvml.Device) {})
		return err == nil, nil
	})
	if err == nil && l.setPersistence(ctx, loan, "1") != nil {
		// nvidia-persistenced fails for all but the first GPU to return, if all were lent.
		var ret nvml.Return
		err = l.withGPU(loan, func(device nvml.Device) { ret = device.SetPersistenceMode(nvml.FEATURE_ENABLED) })
		if ret != nvml.SUCCESS {
			err = fmt.Errorf("set the persistence mode, for which nvidia-smi failed too: %w", ret)
		}
	}
	if err != nil {
		klog.FromContext(ctx).Error(err, "A GPU has its driver back, but is not as it was", "gpu", loan.UUID)
	}
	return nil
}

// paused calls f while our own programs have closed NVML, which keeps every GPU open, and finds one
// that has come back only when it is opened again.
func (l *Lender) paused(ctx context.Context, f func(context.Context) error) error {
	return inventory.WhilePaused(ctx, inventory.ReleaseFolder(l.Library), func(bool) error {
		ctx, cancel := context.WithTimeout(ctx, rebindWithin)
		defer cancel()
		return f(ctx)
	})
}

// setPersistence uses the driver root's nvidia-smi, which reaches nvidia-persistenced.
func (l *Lender) setPersistence(ctx context.Context, loan Loan, mode string) error {
	if !loan.Persistent {
		return nil
	}
	program, err := driverroot.Find(l.Driver.Root(), "nvidia-smi")
	if err != nil {
		return fmt.Errorf("set the persistence mode: %w", err)
	}
	if output, err := program.Command(ctx, "-i", loan.GPU, "-pm", mode).CombinedOutput(); err != nil {
		return fmt.Errorf("set the persistence mode with nvidia-smi: %w, %s", err, driverroot.Brief(output))
	}
	return nil
}

// Edits are what a container gets of a GPU that is lent. The nodes are named by their numbers, so
// they need not exist on the host.
func (l *Lender) Edits(loan Loan) (edits specs.ContainerEdits, err error) {
	nodes, err := l.Machine.Nodes(loan.Group, loan.IOMMUFD)
	for _, n := range nodes {
		edits.DeviceNodes = append(edits.DeviceNodes, cdi.NodeByNumber(n.Path, int64(n.Major), int64(n.Minor)))
	}
	return edits, err
}
