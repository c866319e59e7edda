package inventory

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// SysFS returns the sysfs of the machine whose NVIDIA driver is installed below a folder. A
// driver root that is a whole system has one of its own, as the host's root folder and that of
// NVIDIA's driver container do, and it shows the same devices as /sys; /sys is read otherwise.
// As the driver may be installed later than this process starts, it is looked for at each
// access.
func SysFS(driverRoot string) fs.ReadLinkFS { return sysfs(filepath.Join(driverRoot, "sys")) }

// kernelLogOf returns what finds the path of the kernel's log, or nil without a root. A driver root with a sysfs
// of its own never gets this machine's log, in which the same PCI addresses may mean other GPUs.
func kernelLogOf(driverRoot string) func() string {
	if driverRoot == "" {
		return nil
	}
	return func() string {
		own := filepath.Join(driverRoot, "dev/kmsg")
		if _, err := os.Lstat(own); err == nil || sysfs(filepath.Join(driverRoot, "sys")).exists() {
			return own
		}
		return "/dev/kmsg"
	}
}

// sysfs is the path of a driver root's own sysfs, which may not exist.
type sysfs string

func (s sysfs) exists() bool {
	_, err := os.Stat(filepath.Join(string(s), "bus/pci/devices"))
	return err == nil
}

// fs is the sysfs that is read.
func (s sysfs) fs() fs.FS {
	if s.exists() {
		return os.DirFS(string(s))
	}
	return os.DirFS("/sys")
}

// Open, ReadLink and Lstat implement [fs.ReadLinkFS].
func (s sysfs) Open(name string) (fs.File, error)      { return s.fs().Open(name) }
func (s sysfs) ReadLink(name string) (string, error)   { return fs.ReadLink(s.fs(), name) }
func (s sysfs) Lstat(name string) (fs.FileInfo, error) { return fs.Lstat(s.fs(), name) }

// sysfsText is the value in a file, empty if it cannot be read.
func sysfsText(sysfs fs.FS, name string) string {
	data, err := fs.ReadFile(sysfs, name)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(data))
}

const pciDevices = "bus/pci/devices"

// GPUsOnBus counts NVIDIA's display controllers among the PCI devices, which needs no driver.
func GPUsOnBus(sysfs fs.FS) int { return len(gpuAddresses(sysfs)) }

func gpuAddresses(sysfs fs.FS) (addresses []string) {
	devices, _ := fs.ReadDir(sysfs, pciDevices) // A machine without the folder has none.
	for _, device := range devices {
		dir := pciDevices + "/" + device.Name()
		if sysfsText(sysfs, dir+"/vendor") == "0x10de" && strings.HasPrefix(sysfsText(sysfs, dir+"/class"), "0x03") {
			addresses = append(addresses, device.Name())
		}
	}
	return addresses
}
