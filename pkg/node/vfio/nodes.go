package vfio

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Node is a character device.
type Node struct {
	Path         string
	Major, Minor uint32
}

// readNode reads the numbers of a device from its directory in sysfs.
func readNode(path, dir string) (Node, error) {
	n := Node{Path: path}
	data, err := os.ReadFile(filepath.Join(dir, "dev"))
	if err == nil {
		_, err = fmt.Sscanf(string(data), "%d:%d", &n.Major, &n.Minor)
	}
	if err != nil {
		return n, fmt.Errorf("read the numbers of %s: %w", path, err)
	}
	return n, nil
}

// groupNode is that of a GPU's group. Its minor number is not its name, and changes with each binding.
func (m Machine) groupNode(gpu string) (Node, error) {
	group, err := os.Readlink(m.device(gpu, "iommu_group"))
	if err != nil {
		return Node{}, err
	}
	group = filepath.Base(group)
	return readNode("/dev/vfio/"+group, filepath.Join(m.Root, "sys/class/vfio", group))
}

// Nodes returns what a virtual machine needs for a GPU that is lent. With iommufd that includes the
// nodes of this newer interface, where the kernel has it.
func (m Machine) Nodes(g Group, iommufd bool) ([]Node, error) {
	container, err := readNode("/dev/vfio/vfio", filepath.Join(m.Root, "sys/class/misc/vfio"))
	if err != nil {
		return nil, err
	}
	group, err := m.groupNode(g.GPU)
	if err != nil || !iommufd {
		return []Node{container, group}, err
	}
	newer := map[string]string{"/dev/iommu": filepath.Join(m.Root, "sys/class/misc/iommu")}
	paths := []string{"/dev/iommu"}
	devices, _ := os.ReadDir(m.device(g.GPU, "vfio-dev")) // Older kernels have none.
	for _, d := range devices {
		path := "/dev/vfio/devices/" + d.Name()
		newer[path], paths = m.device(g.GPU, "vfio-dev", d.Name()), append(paths, path)
	}
	nodes := []Node{container, group}
	for _, path := range paths {
		if n, err := readNode(path, newer[path]); err == nil {
			nodes = append(nodes, n)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return nodes, nil
}

// ErrHeld means that a process has a device node of the GPU open.
var ErrHeld = errors.New("the GPU is open")

// checkUnused fails if a process has one of the nodes open, or any that the kernel lists below the
// functions, such as those of sound and DRM.
func (m Machine) checkUnused(functions []Function, nodes []Node) error {
	if len(functions) == 0 {
		return nil
	}
	numbers := map[uint64]bool{}
	for _, n := range nodes {
		numbers[unix.Mkdev(n.Major, n.Minor)] = true
	}
	for _, f := range functions {
		// The slash has the link followed. Files that vanish meanwhile belong to no holder.
		err := filepath.WalkDir(m.device(f.Address)+"/", func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.Name() == "dev" && d.Type().IsRegular() {
				if n, err := readNode("", filepath.Dir(path)); err == nil {
					numbers[unix.Mkdev(n.Major, n.Minor)] = true
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	holders, err := m.holders(numbers)
	if err != nil || len(holders) == 0 {
		return err
	}
	return fmt.Errorf("%w in %s", ErrHeld, strings.Join(holders[:min(len(holders), 5)], "; "))
}

// holders names the processes that have one of the devices open. Numbers are compared, because a
// container has device nodes of its own.
func (m Machine) holders(numbers map[uint64]bool) ([]string, error) {
	processes, err := os.ReadDir(m.Proc)
	if err != nil {
		return nil, fmt.Errorf("look for the processes that have the GPU open: %w", err)
	}
	var holders []string
	for _, process := range processes {
		pid, err := strconv.Atoi(process.Name())
		if err != nil {
			continue
		}
		dir := filepath.Join(m.Proc, process.Name())
		files, _ := os.ReadDir(dir + "/fd") // A process that has ended holds nothing.
		holds := slices.ContainsFunc(files, func(file fs.DirEntry) bool {
			// A stat of any other file could hang with its file system.
			link := filepath.Join(dir, "fd", file.Name())
			target, err := os.Readlink(link)
			var stat unix.Stat_t
			return err == nil && strings.Contains(target, "/dev/") && unix.Stat(link, &stat) == nil && stat.Mode&unix.S_IFMT == unix.S_IFCHR && numbers[stat.Rdev]
		})
		if holds {
			name, _ := os.ReadFile(dir + "/comm") // The number alone will do.
			holders = append(holders, fmt.Sprintf("process %d (%s)%s", pid, strings.TrimSpace(string(name)), m.Describe(pid)))
		}
	}
	return holders, nil
}
