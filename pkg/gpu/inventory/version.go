package inventory

import (
	"fmt"
	"strconv"
	"strings"

	"apportion.dev/apportion/pkg/util/natural"
)

// DriverHalves are the versions of the two halves of an NVIDIA driver on a machine. The halves
// work together only if the versions match, which they do not in the middle of an upgrade.
type DriverHalves struct {
	// Module is that of the kernel module that is loaded (/sys/module/nvidia/version), empty
	// if none is.
	Module string `json:"module,omitempty"`
	// Library is that of the libraries that are installed, from the name of the file
	// libnvidia-ml.so.VERSION; empty if there is none, or its name does not tell.
	Library string `json:"library,omitempty"`
}

// DriverState says how the halves of a driver match.
type DriverState string

const (
	DriverMatches DriverState = "match"
	// DriverLibraryNewer waits for the module to be reloaded, DriverModuleNewer for the
	// libraries to be installed.
	DriverLibraryNewer DriverState = "library_newer"
	DriverModuleNewer  DriverState = "module_newer"
	// DriverAbsent lacks a half, or its version is not known.
	DriverAbsent DriverState = "absent"
)

// State says how the halves match.
func (d DriverHalves) State() DriverState {
	switch order := natural.Compare(d.Library, d.Module); {
	case d.Library == "" || d.Module == "":
		return DriverAbsent
	case order > 0:
		return DriverLibraryNewer
	case order < 0:
		return DriverModuleNewer
	}
	return DriverMatches
}

// Problem says in words what to do about halves that do not match; otherwise it is empty.
func (d DriverHalves) Problem() string {
	switch d.State() {
	case DriverLibraryNewer:
		return fmt.Sprintf("the NVIDIA driver's libraries are version %s, but its loaded kernel module is %s: load the new module (or reboot the node)", d.Library, d.Module)
	case DriverModuleNewer:
		return fmt.Sprintf("the NVIDIA driver's loaded kernel module is version %s, but its libraries are %s: finish the installation of %s", d.Module, d.Library, d.Module)
	}
	return ""
}

// ParseVersion reads a version as the driver writes it: "580.95.05", "13.0". One to three
// numbers make a semantic version (semver.org 2.0.0), in which missing ones are 0 and
// leading zeros are dropped. Any other version has only its Raw form.
func ParseVersion(raw string) Version {
	raw = strings.TrimSpace(raw)
	v := Version{Raw: raw}
	parts := strings.Split(raw, ".")
	if len(parts) > 3 {
		return v
	}
	var numbers [3]uint64
	for i, part := range parts {
		n, err := strconv.ParseUint(part, 10, 63)
		if err != nil {
			return v
		}
		numbers[i] = n
	}
	v.Semver = fmt.Sprintf("%d.%d.%d", numbers[0], numbers[1], numbers[2])
	return v
}

// cudaVersion reads NVML's CUDA version, 1000*major + 10*minor.
func cudaVersion(v int) Version {
	if v <= 0 {
		return Version{}
	}
	return ParseVersion(fmt.Sprintf("%d.%d", v/1000, v%1000/10))
}

func computeCapability(major, minor int) Version {
	if major <= 0 || minor < 0 {
		return Version{}
	}
	return ParseVersion(fmt.Sprintf("%d.%d", major, minor))
}
