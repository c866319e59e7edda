package mps

import (
	"fmt"
	"path/filepath"

	"k8s.io/apimachinery/pkg/types"
	"tags.cncf.io/container-device-interface/specs-go"
)

// Where containers, and isolated daemons, see the folders of a GPU. The first is
// CUDA's default, so that a process that was started without its container's
// environment still finds the daemon.
const (
	pipeInside = "/tmp/nvidia-mps"
	shmInside  = "/dev/shm"
	logInside  = "/tmp/nvidia-log"
)

// The folders of a GPU, below the one named by its UUID.
const (
	pipeFolder = "pipe"
	shmFolder  = "shm"
	logFolder  = "log"
)

// SocketName is the name of the supervisor's socket in its folder.
const SocketName = "mps.sock"

// ControlSocket exists while the daemon of a GPU runs; dir is the supervisor's folder.
func ControlSocket(dir, gpu string) string { return filepath.Join(dir, gpu, pipeFolder, "control") }

// Edits are what a container needs to be a client of the GPU's daemon: dir is the
// supervisor's folder on the host, gpu the UUID with which the daemon was acquired,
// percent the part of the GPU's threads that it may use (1 to 100; 0 for no limit) and
// pinned the bytes of device memory that it may use (0 for no limit), which MPS takes as
// whole MiB: they are rounded down, but not to 0.
//
// A process can be the client of one daemon only, and sees only that daemon's GPU. So a container
// can use MPS on one GPU only, and then no other GPU.
//
// The container's /dev/shm becomes that of the claim, even if the pod has a volume there. If claim is
// empty, it becomes the server's, which all such containers of the GPU share.
func Edits(dir, gpu string, claim types.UID, percent int, pinned int64) specs.ContainerEdits {
	f := folder{path: filepath.Join(dir, gpu)}
	shm := f.sub(shmFolder)
	if claim != "" {
		shm = f.shmOf(claim)
	}

	env := []string{"CUDA_MPS_PIPE_DIRECTORY=" + pipeInside}
	if percent > 0 {
		env = append(env, fmt.Sprintf("CUDA_MPS_ACTIVE_THREAD_PERCENTAGE=%d", percent))
	}
	if pinned > 0 {
		// Device 0 is the only one that a client of this daemon has. An entry for a device that
		// it cannot see would void all limits.
		env = append(env, "CUDA_MPS_PINNED_DEVICE_MEM_LIMIT=0="+mebibytes(pinned))
	}
	return specs.ContainerEdits{
		Env: env,
		Mounts: []*specs.Mount{
			{
				HostPath: f.sub(pipeFolder), ContainerPath: pipeInside,
				Type: "bind", Options: []string{"ro", "nosuid", "nodev", "noexec", "bind"},
			},
			{
				HostPath: shm, ContainerPath: shmInside,
				Type: "bind", Options: []string{"rw", "nosuid", "nodev", "noexec", "bind"},
			},
		},
	}
}
