package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Versions of the NVIDIA Container Toolkit, for [BuildNVIDIARuntime].
const (
	// OldToolkit is older than the library that writes our CDI specs, as on most nodes.
	OldToolkit = "v1.17.8"
	// LinkedToolkit stands for the version in the main module's go.mod.
	LinkedToolkit = "linked"
)

// CLIRefusal is what the stand-in for nvidia-container-cli says. NVIDIA's hook calls that program only
// to add devices to a container.
const CLIRefusal = "nvidia-container-cli was asked for devices"

// BuildNVIDIARuntime builds nvidia-container-runtime and its hook from their Go module, and returns their directory.
func BuildNVIDIARuntime(ctx context.Context, version string) (string, error) {
	const module = "github.com/NVIDIA/nvidia-container-toolkit"
	b, err := newBuilder(Options{Log: os.Stderr})
	if err != nil {
		return "", err
	}
	if version == LinkedToolkit {
		listed, err := output(exec.CommandContext(ctx, "go", "list", "-C", b.source, "-m", "-f", "{{.Version}}", module))
		if err != nil {
			return "", err
		}
		version = strings.TrimSpace(string(listed))
	}

	b.bin = filepath.Join(b.bin, "toolkit-"+version)
	err = b.folder()
	for _, name := range []string{"nvidia-container-runtime", "nvidia-container-runtime-hook"} {
		err = errors.Join(err, b.tool(ctx, tool{name: name, what: name + " " + version, pkg: module + "/cmd/" + name + "@" + version}))
	}
	return b.bin, err
}

// NVIDIARuntime is an installation of nvidia-container-runtime.
type NVIDIARuntime struct {
	// Programs is the directory that [BuildNVIDIARuntime] has returned.
	Programs string
	// Mode is such as auto or cdi.
	Mode string
	// VolumeMounts has containers request GPUs by mounts instead of by a variable, as on Bottlerocket.
	VolumeMounts bool
	// Runc is the program that it wraps.
	Runc string
	// DriverRoot and CDIHook are needed only if the runtime itself adds a GPU.
	DriverRoot, CDIHook string
}

const runtimeConfig = `accept-nvidia-visible-devices-as-volume-mounts = %[2]t
accept-nvidia-visible-devices-envvar-when-unprivileged = %[3]t
[nvidia-container-cli]
path = "%[1]s/cli"
root = %[4]q
[nvidia-container-runtime]
mode = %[5]q
runtimes = [%[6]q]
[nvidia-container-runtime-hook]
path = "%[1]s/hook"
[nvidia-ctk]
path = %[7]q
`

// Install writes the configuration into a directory. The program "runtime" there takes the place of runc.
func (r NVIDIARuntime) Install(dir string) error {
	path := filepath.Join(dir, "nvidia-container-runtime", "config.toml")
	config := fmt.Appendf(nil, runtimeConfig, dir, r.VolumeMounts, !r.VolumeMounts, r.DriverRoot, r.Mode, r.Runc, r.CDIHook)
	wrapper := func(command string) []byte {
		return fmt.Appendf(nil, "#!/bin/sh\nXDG_CONFIG_HOME='%s' exec '%s'/%s \"$@\"\n", dir, r.Programs, command)
	}

	return errors.Join(
		writeFile(path, config, 0o644),
		writeFile(filepath.Join(dir, "runtime"), wrapper("nvidia-container-runtime"), 0o755),
		writeFile(filepath.Join(dir, "hook"), wrapper("nvidia-container-runtime-hook -config '"+path+"'"), 0o755),
		writeFile(filepath.Join(dir, "cli"), []byte("#!/bin/sh\necho \""+CLIRefusal+": $*\" >&2\nexit 1\n"), 0o755),
	)
}

// UseNVIDIARuntime makes the runtime of [OldToolkit] containerd's default, with Bottlerocket's settings.
func (n *Node) UseNVIDIARuntime(ctx context.Context) error {
	programs, err := BuildNVIDIARuntime(ctx, OldToolkit)
	if err != nil {
		return err
	}

	// The configuration ends with the options of its only runtime.
	config := strings.NewReplacer("'runc'", "'nvidia'", "runtimes.runc", "runtimes.nvidia").Replace(n.containerdConfig())
	config += fmt.Sprintf("        BinaryName = %q\n", n.config("nvidia/runtime"))
	runtime := NVIDIARuntime{Programs: programs, Mode: "auto", VolumeMounts: true, Runc: "runc"}
	if err := errors.Join(runtime.Install(n.config("nvidia")), writeFile(n.config("containerd.toml"), []byte(config), 0o644)); err != nil {
		return err
	}
	return n.RestartContainerd(ctx)
}
