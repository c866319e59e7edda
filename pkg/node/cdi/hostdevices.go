package cdi

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/NVIDIA/nvidia-container-toolkit/pkg/nvcdi"
	"github.com/moby/sys/devices"
	"tags.cncf.io/container-device-interface/pkg/cdi"
	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/gpu/driverfiles"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// HostDevice is a device of the node that a container gets beside its GPU.
type HostDevice struct {
	Kind inventory.HostDevice
	// Channel is the number of the IMEX channel.
	Channel int32
}

// hostModes are nvcdi's modes for the kinds. Its mode for IMEX needs a device node for each channel.
var hostModes = map[inventory.HostDevice]nvcdi.Mode{
	inventory.HostDeviceGDRCopy: nvcdi.ModeGdrcopy,
	inventory.HostDeviceGDS:     nvcdi.ModeGds,
	inventory.HostDeviceMOFED:   nvcdi.ModeMofed,
}

// gdsFiles are what cuFile reads: udev's database of block devices, and its own settings. The rest
// of /run/udev has the socket that controls udev.
var gdsFiles = []string{"/run/udev/data", "/etc/cufile.json"}

// withHostDevices is the part with those of the host devices that the node has now. The others are
// left out: no container starts if its spec names a path that is gone.
func (i *installation) withHostDevices(ctx context.Context, p *part, wanted []HostDevice) (*part, error) {
	if len(wanted) == 0 {
		return p, nil
	}
	all := &cdi.ContainerEdits{ContainerEdits: &specs.ContainerEdits{}}
	for _, d := range wanted {
		edits, err := i.hostDevice(ctx, d)
		if err != nil {
			return nil, fmt.Errorf("host device %s: %w", d.Kind, err)
		}
		all.Append(&cdi.ContainerEdits{ContainerEdits: &edits})
	}
	host, err := i.translated(all.ContainerEdits)
	if err != nil {
		return nil, fmt.Errorf("host devices: %w", err)
	}
	return p.with(host.edits)
}

// hostDevice returns the edits for one host device, with paths as this process sees them.
func (i *installation) hostDevice(ctx context.Context, d HostDevice) (specs.ContainerEdits, error) {
	for _, root := range i.devRoots {
		i.watch(filepath.Join(root, filepath.Dir(d.Kind.Nodes())))
	}
	devRoot, node := d.Kind.Find(i.devRoots)
	switch {
	case devRoot == "":
		return specs.ContainerEdits{}, nil
	case d.Kind == inventory.HostDeviceIMEX:
		return i.imexChannel(d.Channel, node)
	}
	lib, err := i.nvcdi(ctx, nvcdi.WithMode(hostModes[d.Kind]), nvcdi.WithDevRoot(devRoot))
	if err != nil {
		return specs.ContainerEdits{}, err
	}
	found, err := lib.GetDeviceSpecsByID("all")
	if err != nil {
		return specs.ContainerEdits{}, fmt.Errorf("find its device nodes: %w", err)
	}
	if len(found) != 1 {
		return specs.ContainerEdits{}, fmt.Errorf("find its device nodes: got %d devices, want 1", len(found))
	}
	edits := found[0].ContainerEdits
	if d.Kind == inventory.HostDeviceGDS {
		err = i.addGDSFiles(&edits)
	}
	return edits, err
}

// addGDSFiles takes from the node what the driver root lacks, where alone nvcdi looks. udev does
// not run in a driver container.
func (i *installation) addGDSFiles(edits *specs.ContainerEdits) error {
	for _, root := range []string{i.root, filepath.Join("/", i.options.DriverRoot)} {
		for _, name := range gdsFiles {
			i.watch(filepath.Join(root, filepath.Dir(name)))
			if err := addMissed(edits, name, func() (string, error) { return driverfiles.File(root, name) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// imexChannel names a channel by its numbers, which are all that a container runtime needs: most
// hosts have a device node only for channel 0. known is the path of any channel's node.
func (i *installation) imexChannel(channel int32, known string) (specs.ContainerEdits, error) {
	// The kernel's list comes first, as a node keeps its numbers when the driver is loaded again.
	major, err := i.options.channelMajor()
	if err != nil {
		found, err := devices.DeviceFromPath(known, "rwm")
		if err != nil {
			return specs.ContainerEdits{}, fmt.Errorf("read the major number of %s: %w", known, err)
		}
		major = found.Major
	}
	return specs.ContainerEdits{DeviceNodes: []*specs.DeviceNode{channelNode(major, channel)}}, nil
}

func (o Options) channelMajor() (int64, error) {
	return deviceMajor(filepath.Join("/", o.kernelRoot(), "proc/devices"), "nvidia-caps-imex-channels")
}

func channelNode(major int64, channel int32) *specs.DeviceNode {
	return NodeByNumber(fmt.Sprintf("/dev/nvidia-caps-imex-channels/channel%d", channel), major, int64(channel))
}

// Channels returns the edits for the IMEX channels from first to last.
func (w *Writer) Channels(first, last int32) (edits specs.ContainerEdits, err error) {
	major, err := w.options.channelMajor()
	if err != nil {
		return edits, fmt.Errorf("the NVIDIA driver has no IMEX channels: %w", err)
	}
	for channel := first; channel <= last; channel++ {
		edits.DeviceNodes = append(edits.DeviceNodes, channelNode(major, channel))
	}
	return edits, nil
}

// NodeByNumber is a character device for any user of a container, which needs no node on the host.
func NodeByNumber(path string, major, minor int64) *specs.DeviceNode {
	return &specs.DeviceNode{Path: path, Type: "c", Major: major, Minor: minor, FileMode: new(fs.FileMode(0o666)), Permissions: "rwm"}
}
