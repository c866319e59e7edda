package cdi

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/fake/fakeroot"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

var allExtras = []fakeroot.Extra{"gdrcopy", "gds", "mofed", "imex"}

func (f *fixture) setExtras(t *testing.T, extras ...fakeroot.Extra) {
	t.Helper()
	if err := f.machine.SetExtras(extras...); err != nil {
		t.Fatal(err)
	}
}

// withHost are the edits of the first GPU with host devices.
func (f *fixture) withHost(t *testing.T, host ...HostDevice) specs.ContainerEdits {
	t.Helper()
	spec, _ := f.writeDevices(t, []Device{{Name: "a", GPU: f.gpus[0], Host: host}})
	return spec.Devices[0].ContainerEdits
}

// origins are the host's paths of the device nodes and mounts, by their paths in the container.
func origins(edits specs.ContainerEdits) map[string]string {
	paths := map[string]string{}
	for _, node := range edits.DeviceNodes {
		paths[node.Path] = node.HostPath
	}
	for _, mount := range edits.Mounts {
		paths[mount.ContainerPath] = mount.HostPath
	}
	return paths
}

func TestADeviceHasItsHostDevicesAndItsNeighbourNone(t *testing.T) {
	gds := []string{"/etc/cufile.json", "/run/udev/data"}
	for n := range 16 {
		gds = append(gds, fmt.Sprint("/dev/nvidia-fs", n))
	}
	for kind, want := range map[inventory.HostDevice][]string{
		"GDRCopy": {"/dev/gdrdrv"},
		"GDS":     gds,
		"MOFED":   {"/dev/infiniband/rdma_cm", "/dev/infiniband/uverbs0", "/dev/infiniband/uverbs1"},
		"IMEX":    {"/dev/nvidia-caps-imex-channels/channel0"},
	} {
		t.Run(string(kind), func(t *testing.T) {
			f := newFixture(t)
			if got := origins(f.withHost(t, HostDevice{Kind: kind})); len(got) != 1 {
				t.Errorf("on a node without it the device has %v", got)
			}
			f.setExtras(t, allExtras...)
			spec, _ := f.writeDevices(t, []Device{{Name: "a", GPU: f.gpus[0], Host: []HostDevice{{Kind: kind}}}, {Name: "b", GPU: f.gpus[1]}})
			got, common := origins(spec.Devices[0].ContainerEdits), origins(spec.ContainerEdits)
			for _, path := range want {
				_, has := got[path]
				if _, allHave := common[path]; !has || allHave {
					t.Errorf("%s is with the device: %t, with all of the claim: %t", path, has, allHave)
				}
			}
			if len(got) != len(want)+1 {
				t.Errorf("the device has %v, want its GPU and %q", got, want)
			}
			if other := origins(spec.Devices[1].ContainerEdits); len(other) != 1 {
				t.Errorf("the other device has %v", other)
			}
		})
	}
}

func TestHostDevicesComeFromTheDriverContainerOrTheNode(t *testing.T) {
	for layout, dev := range map[fakeroot.Layout]string{"host": "/dev", "gke": "/dev", "gpu-operator": "/run/nvidia/driver/dev"} {
		t.Run(string(layout), func(t *testing.T) {
			f := searchingFixture(t, layout)
			f.setExtras(t, allExtras...)
			got := origins(f.withHost(t, HostDevice{Kind: "GDRCopy"}, HostDevice{Kind: "GDS"}, HostDevice{Kind: "MOFED"}))
			for path, want := range map[string]string{
				"/dev/gdrdrv": dev + "/gdrdrv", "/dev/nvidia-fs15": dev + "/nvidia-fs15",
				"/dev/infiniband/uverbs1": "/dev/infiniband/uverbs1", "/run/udev/data": "/run/udev/data", "/etc/cufile.json": "/etc/cufile.json",
			} {
				if got[path] != want {
					t.Errorf("%s comes from %q, want %s", path, got[path], want)
				}
			}
		})
	}
}

func TestAnIMEXChannelNeedsNoDeviceNodeOfItsOwn(t *testing.T) {
	skipWithoutMknod(t)
	f := newFixture(t)
	f.setExtras(t, "imex")
	list := filepath.Join(f.machine.DriverRoot(), "proc/devices")
	for major, content := range map[int64]string{
		// The driver was loaded again, and channel0 has the old number.
		4090: "Character devices:\n4000 nvidia-uvm\n4090 nvidia-caps-imex-channels\n",
		4001: "Character devices:\n4000 nvidia-uvm\n",
	} {
		if err := os.WriteFile(list, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
		nodes := f.withHost(t, HostDevice{Kind: "IMEX", Channel: 7}).DeviceNodes
		if len(nodes) != 2 {
			t.Fatalf("%d device nodes, want the GPU's and one channel", len(nodes))
		}
		if n := nodes[1]; n.Path != "/dev/nvidia-caps-imex-channels/channel7" || n.Type != "c" || n.Major != major || n.Minor != 7 {
			t.Errorf("the channel is %+v, want %d:7", n, major)
		}
	}
}

func TestAWatchNoticesThatAnRDMADeviceIsGone(t *testing.T) {
	f := newFixture(t)
	f.setExtras(t, "mofed")
	f.withHost(t, HostDevice{Kind: "MOFED"})
	watch := NewWatch(f.Writer)
	if watch.Changed(); watch.Changed() {
		t.Fatal("a change without one")
	}
	if err := os.Remove(filepath.Join(f.machine.DriverRoot(), "dev/infiniband/uverbs1")); err != nil {
		t.Fatal(err)
	}
	if !watch.Changed() {
		t.Error("no change")
	}
	if got := nodePaths(f.withHost(t, HostDevice{Kind: "MOFED"})); slices.Contains(got, "/dev/infiniband/uverbs1") {
		t.Errorf("the device nodes are %q", got)
	}
}

func TestContainersGetTheFilesForGraphicsAndVideo(t *testing.T) {
	for _, layout := range []fakeroot.Layout{"host", "gpu-operator", "gke", "bottlerocket", "talos", "ld-cache"} {
		t.Run(string(layout), func(t *testing.T) {
			f := searchingFixture(t, layout)
			f.hostPaths(t) // They are installed after the first claim.
			f.setExtras(t, "graphics")
			got := f.hostPaths(t)
			want := []string{"nvidia-modeset", "dri/card4", "dri/renderD131", "nvidia_icd.json"}
			for _, name := range []string{"libEGL_nvidia", "libGLX_nvidia", "libGLESv2_nvidia", "libnvidia-glcore", "libnvidia-encode", "libnvcuvid"} {
				want = append(want, name+".so.580.95.05")
			}
			if layout != "gke" {
				want = append(want, "10_nvidia.json")
			}
			for _, name := range want {
				if got[name] == "" {
					t.Errorf("containers have no %s: %v", name, got)
				}
			}
		})
	}
}

func TestOnlyAWholeGPUHasItsOwnDRMNodes(t *testing.T) {
	f := newFixture(t, "h100-sxm5-80gb", "h100-sxm5-80gb")
	f.setExtras(t, "graphics")
	// As udev's rules have it.
	render := filepath.Join(f.machine.DriverRoot(), "dev/dri/renderD132")
	grouped := os.Geteuid() == 0 && unix.Chown(render, 0, 44) == nil && unix.Chmod(render, 0o660) == nil
	spec, _ := f.write(t, f.gpus[1], f.createMIG(t, 0, "1g.10gb", 3))

	whole := spec.Devices[0].ContainerEdits
	if got, want := nodePaths(whole), []string{"/dev/dri/card5", "/dev/dri/renderD132", "/dev/nvidia4"}; !slices.Equal(got, want) {
		t.Errorf("the GPU has %q, want %q", got, want)
	}
	if grouped && !slices.Equal(whole.AdditionalGIDs, []uint32{44}) {
		t.Errorf("the groups are %v, want that of the render node", whole.AdditionalGIDs)
	}
	summary, err := f.machine.Summary()
	if err != nil {
		t.Fatal(err)
	}
	links := fmt.Sprintf("nvidia-cdi-hook create-symlinks --link ../card5::/dev/dri/by-path/pci-%s-card --link ../renderD132::/dev/dri/by-path/pci-%[1]s-render",
		summary.GPUs[1].PCIBusID)
	if len(whole.Hooks) != 1 || strings.Join(whole.Hooks[0].Args, " ") != links {
		t.Errorf("the hooks are %+v, want %s", whole.Hooks, links)
	}
	if partition := spec.Devices[1].ContainerEdits; len(ownNodes(partition)) != len(partition.DeviceNodes) || len(partition.Hooks) > 0 {
		t.Errorf("a partition without graphics has %q and %d hooks", nodePaths(partition), len(partition.Hooks))
	}
}
