package fakeroot

import (
	"encoding/binary"
	"fmt"
	"maps"
	"path"
	"runtime"
	"slices"
	"strings"
)

// Layout says where a platform installs the driver. The empty layout is [LayoutHost].
type Layout string

// The layouts.
const (
	LayoutHost         Layout = "host"
	LayoutGPUOperator  Layout = "gpu-operator"
	LayoutGKE          Layout = "gke"
	LayoutBottlerocket Layout = "bottlerocket"
	LayoutTalos        Layout = "talos"
	LayoutLDCache      Layout = "ld-cache"
)

// places are the directories of a layout, relative to the machine's root directory.
type places struct {
	libraries, programs, devices string
	// cached says that etc/ld.so.cache lists the libraries.
	cached bool
}

var layouts = map[Layout]places{
	// Debian's and Ubuntu's packages, and NVIDIA's installer on those systems.
	LayoutHost: {libraries: LibraryDir, programs: "usr/bin", devices: "dev"},
	// The driver container mounts its whole file system at the GPU Operator's
	// hostPaths.driverInstallDir, with the device nodes that it created.
	LayoutGPUOperator: {libraries: "run/nvidia/driver/" + LibraryDir, programs: "run/nvidia/driver/usr/bin", devices: "run/nvidia/driver/dev"},
	// The host path of GKE's device plugin (container-engine-accelerators) has only the driver's files.
	LayoutGKE: {libraries: "home/kubernetes/bin/nvidia/lib64", programs: "home/kubernetes/bin/nvidia/bin", devices: "dev"},
	// Bottlerocket's kmod-*-nvidia packages, in the releases that keep the driver out of usr/lib.
	LayoutBottlerocket: {libraries: "usr/lib/nvidia/tesla", programs: "usr/libexec/nvidia/tesla/bin", devices: "dev"},
	// Talos's nvidia-container-toolkit extension, up to Talos 1.12.
	LayoutTalos: {libraries: "usr/local/glibc/usr/lib", programs: "usr/local/bin", devices: "dev"},
	// NVIDIA's installer with a prefix of the administrator's choice, listed in ld.so.conf.
	LayoutLDCache: {libraries: "opt/gpu-driver/lib", programs: "usr/bin", devices: "dev", cached: true},
}

// Validate returns an error that lists the valid layouts if l is not one of them.
func (l Layout) Validate() error {
	if _, ok := layouts[l]; ok || l == "" {
		return nil
	}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(layouts)) {
		names = append(names, string(name))
	}
	return fmt.Errorf("unknown driver layout %q; valid values: %s", l, strings.Join(names, ", "))
}

func (l Layout) places() places {
	if p, ok := layouts[l]; ok {
		return p
	}
	return layouts[LayoutHost]
}

// upFrom is the relative path from a directory to the one that it is relative to.
func upFrom(dir string) string { return path.Clean(strings.Repeat("../", strings.Count(dir, "/")+1)) }

// ldCache is an ld.so.cache (glibc's sysdeps/generic/dl-cache.h) that lists libraries of one
// directory by their sonames, which must be sorted.
func ldCache(dir string, sonames []string) string {
	const headerSize, entrySize = 48, 24
	flags := map[string]uint32{"amd64": 0x0303, "arm64": 0x0a03}[runtime.GOARCH]
	var entries, texts []byte
	add := func(text string) {
		entries = binary.LittleEndian.AppendUint32(entries, uint32(headerSize+entrySize*len(sonames)+len(texts)))
		texts = append(append(texts, text...), 0)
	}
	for _, soname := range slices.Backward(sonames) {
		entries = binary.LittleEndian.AppendUint32(entries, flags)
		add(soname)
		add(path.Join("/", dir, soname))
		entries = append(entries, make([]byte, entrySize-12)...)
	}
	header := binary.LittleEndian.AppendUint32([]byte("glibc-ld.so.cache1.1"), uint32(len(sonames)))
	header = binary.LittleEndian.AppendUint32(header, uint32(len(texts)))
	return string(slices.Concat(header, make([]byte, headerSize-len(header)), entries, texts))
}
