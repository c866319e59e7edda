package nvidia

import (
	"crypto/rand"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
	cdiapi "tags.cncf.io/container-device-interface/pkg/cdi"
	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/measure"
)

// layout arranges a driver's files as a kind of host has them.
type layout func(*testing.T, driver) host

func debianLayout(_ *testing.T, d driver) host { return host{d.Root, true} }

// operatorLayout has the system with the driver mounted into one without, as a driver container.
func operatorLayout(t *testing.T, d driver) host {
	node := filepath.Join(filepath.Dir(d.Root), "node")
	run(t, "cp", "-a", d.System, node)
	noError(t, os.MkdirAll(node+"/run/nvidia/driver", 0o755))
	noError(t, unix.Mount(d.Root, node+"/run/nvidia/driver", "", unix.MS_BIND|unix.MS_REC, ""))
	return host{node, true}
}

// move takes the driver out of the system's directories and out of ld.so.cache.
func (d driver) move(t *testing.T, libraries, programs string) {
	run(t, "chroot", d.Root, "update-alternatives", "--remove-all", "nvidia")
	noError(t, os.MkdirAll(d.Root+programs, 0o755))
	noError(t, os.Rename(d.LibraryDir, d.Root+libraries))
	for _, file := range []string{"/usr/lib/nvidia/current/nvidia-smi", "/usr/bin/nvidia-cuda-mps-control", "/usr/sbin/nvidia-cuda-mps-server"} {
		noError(t, os.Rename(d.Root+file, filepath.Join(d.Root, programs, filepath.Base(file))))
	}
	run(t, "chroot", d.Root, "/sbin/ldconfig")
}

func gkeLayout(t *testing.T, d driver) host {
	d.move(t, "/home/kubernetes/bin/nvidia/lib64", "/home/kubernetes/bin/nvidia/bin")
	return host{d.Root, true}
}

// gkeBelowTheRootLayout is GKE with the driver root "/".
func gkeBelowTheRootLayout(t *testing.T, d driver) host { return host{root: gkeLayout(t, d).root} }

// prefixLayout has the libraries in a directory that only ld.so.cache knows.
func prefixLayout(t *testing.T, d driver) host {
	noError(t, os.MkdirAll(d.Root+"/srv/gpu", 0o755))
	d.move(t, "/srv/gpu/lib", "/usr/local/bin")
	putFile(t, d.Root+"/etc/ld.so.conf.d/gpu.conf", "/srv/gpu/lib\n")
	run(t, "chroot", d.Root, "/sbin/ldconfig")
	return host{d.Root, true}
}

func TestTheDriverStartsInAContainer(t *testing.T) {
	hook, apportion := program(t, "nvidia-cdi-hook"), program(t, "apportion")
	for _, test := range []struct {
		name   string
		layout layout
	}{
		{"debian", debianLayout}, {"gpu-operator", operatorLayout},
		{"gke", gkeLayout}, {"gke-below-the-root", gkeBelowTheRootLayout}, {"ld-cache", prefixLayout},
	} {
		t.Run(test.name, func(t *testing.T) {
			forEachDriver(t, func(t *testing.T, d driver) {
				h := test.layout(t, d)
				putNodes(t, "nvidia-uvm", "nvidia-uvm-tools", "nvidiactl", "nvidia0", "nvidia1")
				machine, gpus := d.fakeGPUs(t, "t4", "t4")
				spec, err := h.render(t, machine.NVML(), hook, gpus[1])
				noError(t, err)
				checkDriverInside(t, newContainer(t, d, spec, apportion))
				checkNVML(t, d, h)
			})
		})
	}
}

// How far the hook gets depends on this machine's cgroups. It never gets a limit from these drivers.
func TestOnlyALimitThatCannotBeSetStopsAContainer(t *testing.T) {
	toolkitHook, hook, apportion := program(t, "nvidia-cdi-hook"), program(t, "apportion-cdi-hook"), program(t, "apportion")
	forEachDriver(t, func(t *testing.T, d driver) {
		putNodes(t, "nvidia-uvm", "nvidiactl", "nvidia0")
		machine, gpus := d.fakeGPUs(t, "t4")
		spec, err := host{root: d.Root}.render(t, machine.NVML(), toolkitHook, gpus[0])
		noError(t, err)
		runWith := func(args ...string) string {
			spec.Devices[0].ContainerEdits.Hooks = []*specs.Hook{{
				HookName: "createRuntime", Path: hook,
				Args: slices.Concat([]string{"apportion-cdi-hook"}, args, []string{"--driver-root", d.Root, "--gpu", gpus[0]}),
			}}
			return newContainer(t, d, spec, apportion).output(t, "sh", "-c", "echo started")
		}
		if got := runWith("clear-memory-limit"); got != "started\n" {
			t.Errorf("a container without a limit prints %q", got)
		}
		got := runWith("limit-memory", "--soft", "1073741824", "--hard", "1073741824")
		t.Log(got)
		if strings.Contains(got, "started\n") || !strings.Contains(got, "exit status 1") || !strings.Contains(got, "apportion-cdi-hook: ") {
			t.Errorf("a container with a limit prints %q, want the hook's error", got)
		}
	})
}

func checkDriverInside(t *testing.T, c container) {
	if got, want := strings.Fields(c.output(t, "sh", "-c", "ls /dev/nvidia*")),
		[]string{"/dev/nvidia-uvm", "/dev/nvidia-uvm-tools", "/dev/nvidia1", "/dev/nvidiactl"}; !slices.Equal(got, want) {
		t.Errorf("the device nodes are %v, want %v", got, want)
	}
	// Programs load these by name, and libcuda loads the compiler for PTX.
	cache := c.output(t, "ldconfig", "-p")
	for _, name := range []string{"libcuda.so", "libcuda.so.1", "libnvidia-ml.so.1", "libnvidia-ptxjitcompiler.so.1"} {
		if !strings.Contains(cache, "\t"+name+" (") {
			t.Errorf("the container's ld.so.cache lacks %s:\n%s", name, cache)
		}
	}
	for _, test := range []struct{ command, want string }{
		// Without its library it says that it "couldn't find libnvidia-ml.so".
		{"nvidia-smi", "couldn't communicate with the NVIDIA driver"},
		{"nvidia-cuda-mps-control </dev/null", "Cannot find MPS control daemon process"},
		{"command -v nvidia-cuda-mps-server", "bin/nvidia-cuda-mps-server"},
	} {
		if got := c.output(t, "sh", "-c", test.command); !strings.Contains(got, test.want) {
			t.Errorf("%s prints %q, want %q in it", test.command, got, test.want)
		}
	}
	var report measure.Report
	output := c.output(t, "sh", "-c", "apportion check-pod 2>/dev/null")
	if err := json.Unmarshal([]byte(output), &report); err != nil || report.Error == nil || report.Error.Call != "cuInit" {
		t.Errorf("libcuda did not get as far as the missing GPU: %s", output)
	}
}

// checkNVML loads the real NVML from where the plugin finds it.
func checkNVML(t *testing.T, d driver, h host) {
	library := inventory.OpenLibrary("", h.root)
	library.FindRoot = h.auto
	if got := inventory.Halves(library).Library; got != d.Version {
		t.Errorf("the installed version is %q, want %s", got, d.Version)
	}
	source := inventory.NewNVML(inventory.Options{Library: library})
	node, err := source.Snapshot(t.Context())
	noError(t, err)
	noError(t, source.Close())
	if want := "the NVIDIA kernel driver is not loaded"; !strings.Contains(node.Problem, want) || len(node.GPUs) > 0 {
		t.Errorf("the node has %d GPUs and the problem %q, want none and %q", len(node.GPUs), node.Problem, want)
	}
}

// container is a bundle for runc: a Debian system without the driver, and a claim's CDI spec
// applied as container runtimes apply it.
type container struct {
	bundle string
	config oci.Spec
	// runtime is the command that runs the bundle.
	runtime []string
}

func newContainer(t *testing.T, d driver, spec *specs.Spec, apportion string) container {
	t.Helper()
	c := containerWithoutDevices(t, d, apportion)
	for _, edits := range []*specs.ContainerEdits{&spec.ContainerEdits, &spec.Devices[0].ContainerEdits} {
		noError(t, (&cdiapi.ContainerEdits{ContainerEdits: edits}).Apply(&c.config))
	}
	return c
}

func containerWithoutDevices(t *testing.T, d driver, apportion string) container {
	t.Helper()
	c := container{bundle: t.TempDir(), runtime: []string{"runc", "run"}}
	run(t, "runc", "spec", "--bundle", c.bundle)
	data, err := os.ReadFile(filepath.Join(c.bundle, "config.json"))
	noError(t, err)
	noError(t, json.Unmarshal(data, &c.config))
	c.config.Process.Terminal, c.config.Root.Readonly = false, false
	c.config.Mounts = append(c.config.Mounts, oci.Mount{Source: apportion, Destination: "/usr/bin/apportion", Options: []string{"bind", "ro"}})
	run(t, "cp", "-a", d.System, filepath.Join(c.bundle, c.config.Root.Path))
	return c
}

// output runs a command in the container. That it fails, or that a hook does, shows in its output.
func (c container) output(t *testing.T, command ...string) string {
	t.Helper()
	output, err := c.command(t, "apportion-"+rand.Text(), command...).CombinedOutput()
	if len(output) == 0 {
		noError(t, err)
	}
	return string(output)
}

// command returns runc's command for the container.
func (c container) command(t *testing.T, id string, command ...string) *exec.Cmd {
	t.Helper()
	c.config.Process.Args = command
	data, err := json.Marshal(c.config)
	noError(t, err)
	putFile(t, filepath.Join(c.bundle, "config.json"), string(data))
	return exec.CommandContext(t.Context(), c.runtime[0], c.runtime[1], "--bundle", c.bundle, id)
}
