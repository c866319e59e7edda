// Package container runs one program in a container, without root, a daemon or an image. The container
// has only the program and this machine's C library, so all of the NVIDIA driver must come from CDI.
package container

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	cdiapi "tags.cncf.io/container-device-interface/pkg/cdi"
	cdi "tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/node/driverroot"
	"apportion.dev/apportion/pkg/util/child"
)

// programPath is where the container has the program.
const programPath = "/program"

// runtimes are tried in this order.
var runtimes = []string{"runc", "crun"}

// Runtime starts containers of one program.
type Runtime struct {
	// Path is that of runc or crun.
	Path   string
	dir    string
	mounts []oci.Mount
}

// Find returns a runtime with which the program has answered --version in a container. It keeps its
// files in dir. Containers also get the writable directories.
func Find(ctx context.Context, dir, program string, writable ...string) (*Runtime, error) {
	mounts, err := mountsFor(ctx, program)
	if err != nil {
		return nil, err
	}
	for _, path := range writable {
		mounts = append(mounts, bind(path, path, "rw"))
	}

	var failures []error
	for _, name := range runtimes {
		path, err := exec.LookPath(name)
		if err != nil {
			path, err = exec.LookPath("/usr/sbin/" + name) // On Debian, that is not in a user's PATH.
		}
		if err != nil {
			continue
		}

		r := &Runtime{Path: path, dir: dir, mounts: mounts}
		_, err = r.Run(ctx, nil, "--version")
		if err == nil {
			return r, nil
		}
		failures = append(failures, err)
	}
	if len(failures) == 0 {
		return nil, errors.New("neither runc nor crun is installed")
	}
	return nil, errors.Join(failures...)
}

func bind(from, to, access string) oci.Mount {
	return oci.Mount{Source: from, Destination: to, Type: "bind", Options: []string{"rbind", "nosuid", "nodev", access}}
}

// mountsFor returns what a program needs to start and to load libcuda.
func mountsFor(ctx context.Context, program string) ([]oci.Mount, error) {
	listed, err := Output(ctx, nil, "ldd", program)
	if err != nil {
		return nil, err
	}
	files := regexp.MustCompile(`/\S+`).FindAllString(string(listed), -1)
	for _, file := range files {
		if dir, isLibc := strings.CutSuffix(file, "libc.so.6"); isLibc {
			files = append(files, dir+"libdl.so.2", dir+"libm.so.6", dir+"libpthread.so.0", dir+"librt.so.1")
		}
	}
	slices.Sort(files)

	mounts := []oci.Mount{
		{Destination: "/proc", Type: "proc", Source: "proc"},
		{Destination: "/dev", Type: "tmpfs", Source: "tmpfs"},
		{Destination: "/dev/shm", Type: "tmpfs", Source: "tmpfs"},
		// A user namespace may not drop the flags with which the host has mounted it.
		{Destination: "/sys", Type: "bind", Source: "/sys", Options: []string{"rbind", "nosuid", "nodev", "noexec", "ro"}},
		bind(program, programPath, "ro"),
	}
	for _, file := range slices.Compact(files) {
		if _, err := os.Stat(file); err == nil {
			mounts = append(mounts, bind(file, file, "ro"))
		}
	}
	return mounts, nil
}

// config has a user namespace unless this process is root.
func (r *Runtime) config(edits []cdi.ContainerEdits, args []string) ([]byte, error) {
	rootless := os.Geteuid() != 0
	config := oci.Spec{
		Version: "1.0.2", Root: &oci.Root{Path: "root"}, Mounts: slices.Clone(r.mounts),
		Process: &oci.Process{Args: append([]string{programPath}, args...), Cwd: "/", Env: []string{"CUDA_CACHE_DISABLE=1"}, Capabilities: &oci.LinuxCapabilities{}},
		Linux:   &oci.Linux{Namespaces: []oci.LinuxNamespace{{Type: oci.MountNamespace}, {Type: oci.PIDNamespace}, {Type: oci.NetworkNamespace}}},
	}

	for _, edit := range edits {
		if rootless {
			// A user namespace cannot create device nodes. The runtime would take each from the same path on
			// the host, which is wrong for a driver root.
			for _, node := range edit.DeviceNodes {
				config.Mounts = append(config.Mounts, oci.Mount{Source: cmp.Or(node.HostPath, node.Path), Destination: node.Path, Type: "bind", Options: []string{"bind"}})
			}
			edit.DeviceNodes = nil
			edit.AdditionalGIDs = nil // Only one group is mapped. These are for /dev/dri, which CUDA does not open.
		}
		if err := (&cdiapi.ContainerEdits{ContainerEdits: &edit}).Apply(&config); err != nil {
			return nil, fmt.Errorf("apply the CDI spec: %w", err)
		}
	}

	// This comes last, or CDI would ask for ID-mapped mounts, which need root.
	if rootless {
		config.Linux.Namespaces = append(config.Linux.Namespaces, oci.LinuxNamespace{Type: oci.UserNamespace})
		config.Linux.UIDMappings = []oci.LinuxIDMapping{{HostID: uint32(os.Geteuid()), Size: 1}}
		config.Linux.GIDMappings = []oci.LinuxIDMapping{{HostID: uint32(os.Getegid()), Size: 1}}
	}
	return json.Marshal(config)
}

// Run runs the program in a container with the edits, and returns its output also if it fails.
func (r *Runtime) Run(ctx context.Context, edits []cdi.ContainerEdits, args ...string) ([]byte, error) {
	var output bytes.Buffer
	err := r.Stream(ctx, &output, edits, args...)
	return output.Bytes(), err
}

// Stream is [Runtime.Run] with the output written as it comes.
func (r *Runtime) Stream(ctx context.Context, output io.Writer, edits []cdi.ContainerEdits, args ...string) error {
	config, err := r.config(edits, args)
	if err != nil {
		return err
	}
	bundle, err := os.MkdirTemp(r.dir, "apportion-try-")
	if err != nil {
		return err
	}
	// NVIDIA's hook would create this directory read-only, and only root could then remove it.
	profiles := filepath.Join(bundle, "root/etc/nvidia/nvidia-application-profiles-rc.d")
	if err := errors.Join(os.MkdirAll(profiles, 0o755), os.WriteFile(filepath.Join(bundle, "config.json"), config, 0o600)); err != nil {
		return err
	}

	state := filepath.Join(bundle, "state")
	name := filepath.Base(bundle)
	err = Stream(ctx, output, nil, r.Path, "--root="+state, "run", "--bundle", bundle, name)

	// A runtime that was killed leaves its container running.
	if _, statErr := os.Stat(filepath.Join(state, name)); statErr == nil {
		_, deleteErr := Output(context.WithoutCancel(ctx), nil, r.Path, "--root="+state, "delete", "--force", name)
		err = errors.Join(err, deleteErr)
	}
	return err
}

// Output runs a program outside any container, for at most a minute, with [child.Environment] and the
// given variables. The error has what the program wrote to stderr.
func Output(ctx context.Context, env []string, program string, args ...string) ([]byte, error) {
	var output bytes.Buffer
	err := Stream(ctx, &output, env, program, args...)
	return output.Bytes(), err
}

// Stream is [Output] with the output written as it comes.
func Stream(ctx context.Context, output io.Writer, env []string, program string, args ...string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, time.Minute, errors.New("it did not end within a minute"))
	defer cancel()
	cmd := driverroot.Group(ctx, program, args...)
	cmd.Env = append(child.Environment(), env...)
	// The program is killed only if it does not end by itself: a client of MPS that is killed during
	// a kernel can disturb the other clients.
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }

	var stderr strings.Builder
	cmd.Stdout = output
	cmd.Stderr = &stderr
	err := cmd.Run()
	if _, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w: %s", filepath.Base(program), cmp.Or(context.Cause(ctx), err), strings.TrimSpace(stderr.String()))
	}
	return err
}
