package memlimit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Backend is the cgroup controller by which NVIDIA's driver accounts for GPU memory (NVIDIA's MPS
// guide, "MPS v3 Memory Partitioning").
type Backend string

const (
	// Dmem is the kernel's own accounting, since Linux 6.14.
	Dmem Backend = "dmem"
	// Misc is the driver's own table. It only uses the controller to find a process's cgroup.
	Misc Backend = "misc"
)

// BackendOf returns the backend for the cgroup in a directory: [Dmem] if the driver has registered
// a GPU with that controller. The root cgroup lists them in dmem.capacity, and all others, such as
// the root of a cgroup namespace, in dmem.max.
func BackendOf(cgroup string) (Backend, error) {
	for dir := filepath.Clean(cgroup); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		for _, name := range []string{"dmem.max", "dmem.capacity"} {
			regions, err := os.ReadFile(filepath.Join(dir, name))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return "", fmt.Errorf("find out how GPU memory is accounted for: %w", err)
			}
			if strings.Contains("\n"+string(regions), "\nnvidia/") {
				return Dmem, nil
			}
		}
	}
	return Misc, nil
}

// checkController fails for a cgroup that cannot have its backend's controller. With misc, a limit on
// such a cgroup can be set and read back, and no process is charged to it. Whether a cgroup that is not of
// version 2 will do is left to NVML.
func checkController(cgroup string) error {
	backend, err := BackendOf(cgroup)
	if err != nil {
		return err
	}
	return enableController(cgroup, string(backend))
}

// enableController gives a container's cgroup a controller that it lacks. crun enables only those of a
// fixed list, which has no dmem, in the container's scope and its pod. So two levels are enough.
func enableController(cgroup, controller string) error {
	parent := filepath.Dir(cgroup)
	enabled, err := isEnabled(parent, controller)
	if errors.Is(err, fs.ErrNotExist) || enabled {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find the controllers of the cgroup: %w", err)
	}

	for _, dir := range []string{filepath.Dir(parent), parent} {
		if file, openErr := os.OpenFile(filepath.Join(dir, subtreeControl), os.O_WRONLY|os.O_APPEND, 0); openErr == nil {
			_, err = file.WriteString("+" + controller + "\n")
			err = errors.Join(err, file.Close())
		}
	}

	enabled, readErr := isEnabled(parent, controller)
	if enabled {
		return nil
	}
	return errors.Join(fmt.Errorf("the %s controller is not enabled in %s: the kernel has to have it, and the container runtime has to enable it for containers", controller, filepath.Join(parent, subtreeControl)), err, readErr)
}

const subtreeControl = "cgroup.subtree_control"

// isEnabled says whether the children of a cgroup have a controller.
func isEnabled(cgroup, controller string) (bool, error) {
	enabled, err := os.ReadFile(filepath.Join(cgroup, subtreeControl))
	return slices.Contains(strings.Fields(string(enabled)), controller), err
}
