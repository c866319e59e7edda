package cdi

import (
	"errors"
	"io/fs"
	"path"
	"slices"

	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/gpu/driverfiles"
)

// programs are those of the driver that nvcdi gives to containers.
var programs = []string{
	"nvidia-smi", "nvidia-debugdump", "nvidia-persistenced", "nvidia-cuda-mps-control", "nvidia-cuda-mps-server", "nvidia-imex", "nvidia-imex-ctl",
}

// usualPath is the PATH of most images. nvcdi mounts a program where this process's PATH has it, which
// may be elsewhere.
var usualPath = []string{"/usr/local/sbin/", "/usr/local/bin/", "/usr/sbin/", "/usr/bin/", "/sbin/", "/bin/"}

// optixData is for OptiX's denoiser. Like some programs, Debian has it behind /etc/alternatives.
const optixData = "/usr/share/nvidia/nvoptix.bin"

// addMissedFiles mounts the files that nvcdi missed, programs into /usr/bin. It searches for those
// only in the directories of PATH, and cannot follow a link whose target is an absolute path of the
// node.
func (i *installation) addMissedFiles(edits *specs.ContainerEdits) error {
	for _, name := range programs {
		if err := addMissed(edits, "/usr/bin/"+name, func() (string, error) { return driverfiles.Program(i.root, name) }); err != nil {
			return err
		}
	}
	return addMissed(edits, optixData, func() (string, error) { return driverfiles.File(i.root, optixData) })
}

// addMissed mounts the file that find returns at a path, unless the edits have one of that name
// where containers look for it.
func addMissed(edits *specs.ContainerEdits, at string, find func() (string, error)) error {
	for _, m := range edits.Mounts {
		dir, name := path.Split(m.ContainerPath)
		if m.ContainerPath == at || (name == path.Base(at) && slices.Contains(usualPath, dir)) {
			return nil
		}
	}

	file, err := find()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	edits.Mounts = append(edits.Mounts, &specs.Mount{
		HostPath: file, ContainerPath: at, Options: []string{"ro", "nosuid", "nodev", "rbind", "rprivate"},
	})
	return nil
}
