package fakegpu

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/fake/fakeroot"
)

// inRoot is what the driver root shows of the machine.
func (s *state) inRoot() fakeroot.Machine {
	m := fakeroot.Machine{Dir: s.dir, DriverVersion: s.DriverVersion, Layout: s.Layout, UVM: s.UVM, Extras: s.Extras}
	m.MPSServerDead, m.InClique = s.MPSServerDead, s.Clique != ""
	for _, v := range s.present() {
		m.GPUs = append(m.GPUs, v.inRoot())
	}
	for i := range s.GPUs {
		if g := &s.GPUs[i]; g.unbound() {
			m.Unbound = append(m.Unbound, s.viewOf(g).inRoot())
		}
	}
	return m
}

func (v gpuView) inRoot() fakeroot.GPU {
	g := fakeroot.GPU{
		Minor: v.GetMinorNumber(), UUID: v.uuid, ProductName: v.product.ProductName,
		PCIBusID: v.slot.PCIBusID(), PCIRoot: v.slot.Root(), PCIDeviceID: v.product.PCI.DeviceID, NUMANode: v.slot.NUMANode(),
		MemoryMiB: v.product.Memory.TotalMiB, Lost: v.Lost, MIGCapable: v.product.MIG != nil, Functions: v.functions(), GroupMinor: v.GroupMinor,
	}
	for _, gi := range v.Instances {
		g.Instances = append(g.Instances, fakeroot.GPUInstance{ID: gi.ID})
	}
	for _, d := range v.migDevices() {
		i := slices.IndexFunc(g.Instances, func(gi fakeroot.GPUInstance) bool { return gi.ID == d.gi.ID })
		g.Instances[i].Compute = append(g.Instances[i].Compute, fakeroot.ComputeInstance{
			ID: d.ci.ID, UUID: d.uuid, Name: d.profileName(), Index: d.index,
		})
	}
	return g
}

// TimeSlice is the time slice that was set for a GPU with nvidia-smi
// compute-policy, as a number: 0 (the default), 1 (short), 2 (medium) or 3 (long).
func (m *Machine) TimeSlice(uuid string) (string, error) {
	data, err := os.ReadFile(filepath.Join(m.store.dir, "timeslices", filepath.Base(uuid)))
	if errors.Is(err, fs.ErrNotExist) {
		return "0", nil
	}
	if err != nil {
		return "", fmt.Errorf("the time slice of GPU %s: %w", uuid, err)
	}
	return strings.TrimSpace(string(data)), nil
}
