package cdi

import (
	"errors"
	"io/fs"
	"path"
	"slices"

	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/internal/driverfiles"
)

// programs are those of the driver that nvcdi gives to containers.
var programs = []string{
	"nvidia-smi", "nvidia-debugdump", "nvidia-persistenced", "nvidia-cuda-mps-control", "nvidia-cuda-mps-server", "nvidia-imex", "nvidia-imex-ctl",
}

// addPrograms mounts the programs that nvcdi missed into /usr/bin. It searches only the directories
// of PATH, and cannot follow a link whose target is an absolute path of the node.
func (i *installation) addPrograms(edits *specs.ContainerEdits) error {
	for _, name := range programs {
		if slices.ContainsFunc(edits.Mounts, func(m *specs.Mount) bool { return path.Base(m.ContainerPath) == name }) {
			continue
		}
		file, err := driverfiles.Program(i.root, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		edits.Mounts = append(edits.Mounts, &specs.Mount{
			HostPath: file, ContainerPath: "/usr/bin/" + name, Options: []string{"ro", "nosuid", "nodev", "rbind", "rprivate"},
		})
	}
	return nil
}
