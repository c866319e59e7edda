package cdi

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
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
