package fakegpu

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/alive"
)

// Allocator allocates memory of a fake GPU, or of one of its MIG devices, as a process
// of a container does, and keeps it busy. It must be closed, which frees everything; so
// does the end of the process.
type Allocator struct {
	machine *Machine
	// uuid is the GPU's, migDevice the MIG device's or empty.
	uuid, migDevice string
	cgroups         []cgroupDir
	holder          *alive.Holder
	// release gives up the driver, which a process that computes holds.
	release func() error
}

// NewAllocator returns an Allocator for a GPU (index, UUID or PCI address) or a MIG device
// (UUID) and a process in the cgroup whose folder is at the given path.
func (m *Machine) NewAllocator(id, cgroup string) (*Allocator, error) {
	st, err := m.store.read()
	if err != nil {
		return nil, err
	}
	v, migDevice, err := st.findDevice(id)
	if err != nil {
		return nil, err
	}
	a := &Allocator{machine: m, uuid: v.uuid, migDevice: migDevice}
	if a.cgroups, err = lineage(cgroup); err != nil {
		return nil, fmt.Errorf("allocate memory of %s: %w", a.device(), err)
	}
	a.cgroups = effective(a.cgroups, st.memoryBackend())
	if a.release, err = m.HoldDriver(); err != nil {
		return nil, err
	}
	if a.holder, err = m.newHolder(); err != nil {
		return nil, errors.Join(fmt.Errorf("allocate memory of %s: %w", a.device(), err), a.release())
	}
	return a, nil
}

// newHolder makes this process's file among those of the machine's allocations.
func (m *Machine) newHolder() (h *alive.Holder, err error) {
	unlock, err := m.store.lock()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	return alive.New(filepath.Join(m.store.dir, allocationDir))
}

// device names the device for people.
func (a *Allocator) device() string {
	if a.migDevice != "" {
		return "MIG device " + a.migDevice
	}
	return "GPU " + a.uuid
}

// Allocate takes bytes of the device's memory. It is ErrOutOfMemory if that is more
// than the cgroup's limit, the container's share or the device has left.
func (a *Allocator) Allocate(bytes uint64) error {
	return a.change("allocate memory of", func(v gpuView) error {
		for _, limit := range v.bindingLimits(a.cgroups) {
			if used := v.allocatedIn(limit.ID); used > limit.Hard || bytes > limit.Hard-used {
				return &OutOfMemoryError{Asked: bytes, Used: used, Limit: limit.Hard, Limited: true}
			}
		}
		memory := a.deviceMemory(v)
		if bytes > memory.Free {
			return &OutOfMemoryError{Asked: bytes, Used: memory.Used + memory.Reserved, Limit: memory.Total}
		}
		a.add(v, allocation{Bytes: bytes, Share: a.share(v).name})
		return nil
	})
}

// Free gives back one allocation of that many bytes.
func (a *Allocator) Free(bytes uint64) error {
	return a.change("free memory of", func(v gpuView) error {
		i := slices.IndexFunc(v.Allocations, func(own allocation) bool { return own.Holder == a.holder.Name() && own.Bytes == bytes })
		if i < 0 {
			return inputErrorf("the process has no allocation of %d bytes", bytes)
		}
		v.Allocations = slices.Delete(v.Allocations, i, i+1)
		return nil
	})
}

func (a *Allocator) share(v gpuView) share {
	if m, ok := v.migDevice(a.migDevice); ok {
		return v.share(&m.gi.ID)
	}
	return v.share(nil)
}

func (a *Allocator) deviceMemory(v gpuView) nvml.Memory_v2 {
	if m, ok := v.migDevice(a.migDevice); ok {
		return m.GetMemoryInfo_v2()
	}
	return v.GetMemoryInfo_v2()
}

// Memory returns the free and the total bytes of the device as cuMemGetInfo does: at most what the
// hard limit of the process's own cgroup allows (MPS guide, "How Limits Are Reported").
func (a *Allocator) Memory() (free, total uint64, err error) {
	err = a.change("read the memory of", func(v gpuView) error {
		memory := a.deviceMemory(v)
		free, total = memory.Free, memory.Total-memory.Reserved
		for _, limit := range v.bindingLimits(a.cgroups[:1]) {
			free, total = min(free, limit.Hard-min(limit.Hard, v.allocatedIn(limit.ID))), min(total, limit.Hard)
		}
		return nil
	})
	return free, total, err
}

// Work keeps the device busy from now on, for a percentage of the time, until Close or another
// call. It does so together with other processes: if they want more than 100% in total, each is
// scaled down.
func (a *Allocator) Work(percent uint32) error {
	if percent > 100 {
		return inputErrorf("a process keeps a device busy for at most 100 percent of the time, not %d", percent)
	}
	return a.change("keep busy", func(v gpuView) error {
		for i := range v.Allocations {
			if v.Allocations[i].Holder == a.holder.Name() {
				v.Allocations[i].BusyPercent = 0
			}
		}
		a.add(v, allocation{BusyPercent: percent})
		return nil
	})
}

func (a *Allocator) add(v gpuView, what allocation) {
	what.MPSServer = a.machine.mpsServer.Load()
	what.Holder, what.PID, what.Name, what.MIGDevice = a.holder.Name(), uint32(os.Getpid()), processName(), a.migDevice
	for _, c := range a.cgroups {
		what.Cgroups = append(what.Cgroups, c.id)
	}
	v.Allocations = append(v.Allocations, what)
}

// change changes what the process does on its device.
func (a *Allocator) change(doing string, change func(gpuView) error) error {
	err := a.machine.update(func(st *state) error {
		v, ok := st.byUUID(a.uuid)
		if !ok || v.Lost || st.DriverVersion == "" {
			return fmt.Errorf("%s %s: the GPU is lost", doing, a.device())
		}
		if a.migDevice == "" && v.MIGEnabled {
			return fmt.Errorf("%s %s: it is in MIG mode, its memory is its partitions'", doing, a.device())
		}
		if _, exists := v.migDevice(a.migDevice); a.migDevice != "" && !exists {
			return fmt.Errorf("%s %s: it does not exist any more", doing, a.device())
		}
		if err := v.settle(); err != nil {
			return err
		}
		v.Allocations = v.alive()
		return change(v)
	})
	// Inspecting the allocations, this process also inspected its own.
	return errors.Join(err, a.holder.ShowPID())
}

func processName() string {
	path, err := os.Executable()
	if err != nil {
		return os.Args[0]
	}
	return path
}

// Close frees all that was allocated, and ends the work.
func (a *Allocator) Close() error {
	err := a.machine.update(func(st *state) error {
		// A GPU that was pulled out took its memory with it.
		v, ok := st.byUUID(a.uuid)
		if !ok {
			return nil
		}
		if err := v.settle(); err != nil {
			return err
		}
		v.Allocations = slices.DeleteFunc(v.Allocations, func(other allocation) bool { return other.Holder == a.holder.Name() })
		return nil
	})
	return errors.Join(err, a.holder.Close(), a.release())
}
