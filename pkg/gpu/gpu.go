// Package gpu has facts about GPUs that the other packages share. It imports none of them.
package gpu

import (
	"fmt"
	"regexp"
	"time"
)

// NVIDIADriverName is the name of NVIDIA's DRA driver, which Apportion can take.
const NVIDIADriverName = "gpu.nvidia.com"

// MemoryLimitsSince is the branch of NVIDIA's driver that introduced per-cgroup memory limits
// (nvmlDeviceSetMemoryLimits_v1).
const MemoryLimitsSince = 615

// AddressingModeSince is the branch of NVIDIA's driver that introduced nvmlDeviceGetAddressingMode.
const AddressingModeSince = 580

// IdleBelow is the utilization, 0 to 1, under which a GPU or a part of one counts as idle.
const IdleBelow = 0.05

// IdleAfter is how long a holder must have been idle before the map and tables list it.
const IdleAfter = time.Minute

var uuid = regexp.MustCompile(`^GPU-[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`)

// IsUUID says whether s has the form of a GPU's UUID ("GPU-4f3a1b2c-..."), as NVML writes it. A
// MIG device's UUID begins with "MIG-".
func IsUUID(s string) bool { return uuid.MatchString(s) }

// HangsWithMixedMIG reports whether an NVIDIA driver, such as 570.133.20, can hang on a node that has GPUs
// both in and out of MIG mode (NVIDIA/gpu-operator, issue 1361).
func HangsWithMixedMIG(version string) bool {
	var major, minor int
	_, err := fmt.Sscanf(version, "%d.%d", &major, &minor)
	return err == nil && major == 570 && minor >= 124 && minor <= 158
}
