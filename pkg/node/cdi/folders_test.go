package cdi

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/utils/ptr"
	"tags.cncf.io/container-device-interface/specs-go"
)

// With HZ=100 the kernel's clock for files moves every 10 ms, so two changes that close can have the same time.
func TestAFolderThatChangedAroundTheSearchIsReadAgain(t *testing.T) {
	folder := t.TempDir()
	stamp, err := stampOf(folder)
	if err != nil {
		t.Fatal(err)
	}

	for after, trusted := range map[time.Duration]bool{-time.Second: false, 10 * time.Millisecond: false, time.Second: true} {
		watched := folders{}
		if err := watched.add(folder, time.Unix(stamp.changed.Unix()).Add(after)); err != nil || watched.unchanged() != trusted {
			t.Errorf("a search %s after the change: want trusted to be %t; error: %v", after, trusted, err)
		}
	}
}

func TestARemovedFileIsNoticedAndLeavesTheNextSpec(t *testing.T) {
	for _, name := range []string{"dev/nvidia-modeset", "dev/dri/card4", "etc/cufile.json", "usr/bin/nvidia-smi"} {
		f := newFixture(t)
		f.setExtras(t, "graphics", "gds")
		f.unloadModeset(t)
		watch := NewWatch(f.Writer)
		watch.Changed() // The writer has not looked for the driver yet.

		// Only directories that have been unchanged for a moment are cached.
		devices := []Device{{Name: "a", GPU: f.gpus[0], Host: []HostDevice{{Kind: "GDS"}}}}
		f.settle(t)
		_, before := f.writeDevices(t, devices)
		for !f.known.Load().gpus[f.gpus[0]].folders.unchanged() {
			f.writeDevices(t, devices)
		}
		watch.Changed()

		must(t, os.Remove(filepath.Join(f.machine.DriverRoot(), name)))
		if !watch.Changed() {
			t.Errorf("the removal of %s is not noticed", name)
		}
		if _, after := f.writeDevices(t, devices); !strings.Contains(before, name) || strings.Contains(after, filepath.Base(name)) {
			t.Errorf("after the removal of %s, the spec is %s", name, after)
		}
	}
}

// udev sets a node's mode and group after the kernel has created it.
func TestTheNextSpecHasADeviceNodesNewModeAndGroup(t *testing.T) {
	skipWithoutMknod(t)
	f := newFixture(t)
	f.setExtras(t, "graphics")
	f.settle(t)
	for !f.known.Load().gpus[f.gpus[0]].folders.unchanged() {
		f.write(t, f.gpus[0])
	}

	const render = "/dev/dri/renderD131"
	must(t, os.Chown(filepath.Join(f.machine.DriverRoot(), render), 0, 109))
	must(t, os.Chmod(filepath.Join(f.machine.DriverRoot(), render), 0o660))

	spec, rendered := f.write(t, f.gpus[0])
	edits := spec.Devices[0].ContainerEdits
	changed := func(n *specs.DeviceNode) bool {
		return n.Path == render && n.FileMode.Perm() == 0o660 && ptr.Deref(n.GID, 0) == 109
	}
	if !slices.ContainsFunc(edits.DeviceNodes, changed) || !slices.Contains(edits.AdditionalGIDs, 109) {
		t.Errorf("the spec is %s", rendered)
	}
}
