package cdi

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	modesetNode = "/dev/nvidia-modeset"
	// withoutModeset is the kernel's list of devices while that module is not loaded.
	withoutModeset = "Character devices:\n195 nvidia\n4000 nvidia-uvm\n"
)

// unloadModeset takes that module off the kernel's list. The other entries stay, because without root
// the fake's device nodes have other numbers, and new nodes cannot be created.
func (f *fixture) unloadModeset(t *testing.T) {
	t.Helper()
	devices, err := os.ReadFile(filepath.Join(f.machine.DriverRoot(), "proc/devices"))
	must(t, err)
	f.putFile(t, "proc/devices", regexp.MustCompile(`(?m)^.* nvidia-modeset\n`).ReplaceAllString(string(devices), ""))
}

func TestAHeadlessHostGetsTheModesetNodeOnceTheModuleIsLoaded(t *testing.T) {
	skipWithoutMknod(t)
	f := newFixture(t)
	path := filepath.Join(f.machine.DriverRoot(), modesetNode)
	control := filepath.Join(f.machine.DriverRoot(), "dev/nvidiactl")
	must(t, os.Remove(path))
	must(t, os.Chmod(control, 0o660))
	must(t, os.Chown(control, 0, 44))
	f.putFile(t, "proc/devices", withoutModeset)

	f.settle(t)
	if spec, _ := f.write(t, f.gpus[0]); slices.Contains(nodePaths(spec.ContainerEdits), modesetNode) {
		t.Fatal("the container has the node of a module that is not loaded")
	}

	f.putFile(t, "proc/devices", withoutModeset+"195 nvidia-modeset\n")
	if spec, _ := f.write(t, f.gpus[0]); !slices.Contains(nodePaths(spec.ContainerEdits), modesetNode) {
		t.Fatal("the container lacks the node")
	}
	var node unix.Stat_t
	must(t, unix.Stat(path, &node))
	if node.Rdev != unix.Mkdev(195, 254) || node.Mode != unix.S_IFCHR|0o660 || node.Gid != 44 {
		t.Errorf("the node is %+v, want 195:254 with the mode and group of nvidiactl", node)
	}
}

func TestAModesetNodeThatCannotBeCreatedFailsNoClaim(t *testing.T) {
	f := newFixture(t)
	path := filepath.Join(f.machine.DriverRoot(), modesetNode)
	must(t, os.Remove(path))
	must(t, os.Mkdir(path, 0o755))

	if spec, _ := f.write(t, f.gpus[0]); slices.Contains(nodePaths(spec.ContainerEdits), modesetNode) {
		t.Error("the container has a directory as a device node")
	}
}
