//go:build cgo

package vfio

import (
	"os"
	"testing"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/fake/fakeroot"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

func TestTheFakeMakesTheRoundTripOfARealKernel(t *testing.T) {
	machine, err := fakegpu.Create(t.TempDir()+"/machine", fakegpu.Spec{Node: "a", DriverVersion: "580.95.05", GPUs: []string{"t4"}})
	must(t, err)
	must(t, machine.SetExtras(fakeroot.ExtraIOMMU))
	gpu := inventory.PCIDevices(machine.SysFS())[0].PCIBusID
	b := board{Machine{
		Root: machine.DriverRoot(), Host: machine.DriverRoot(), Proc: t.TempDir(), Locks: t.TempDir(),
		Write: func(_ *os.File, path, value string) error { return machine.WriteSysfs(path, value) },
	}, Group{gpu, []Function{{Address: gpu, Driver: "nvidia"}, {Address: gpu[:len(gpu)-1] + "1", Driver: "snd_hda_intel"}}}}
	b.roundTrip(t, func([]Node) {})
	for writes := 1; writes <= writesOfARoundTrip; writes++ {
		if err := b.stopAfter(t.Context(), writes, func() {}); (err == nil) != (writes == writesOfARoundTrip) {
			t.Fatalf("after %d writes: %v", writes, err)
		}
		must(t, b.Return(t.Context(), b.atBoot))
		b.wantAsAtBoot(t)
	}
}
