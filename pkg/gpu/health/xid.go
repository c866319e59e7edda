package health

import (
	"slices"

	"apportion.dev/apportion/pkg/util/natural"
)

// The Xid catalog: what NVIDIA advises doing immediately after an error. Source:
// https://docs.nvidia.com/deploy/xid-errors/analyzing-xid-catalog.html ("Resolution Bucket,
// Immediate Action"), as of December 2026.
var catalog = []struct {
	action Action
	codes  []int
}{
	{None, []int{14, 37, 38, 43, 44, 63, 66, 67, 92, 93, 106, 107, 108, 121, 137, 141, 152, 153, 157, 160, 161, 162}},
	// The recovery action changed: the driver says itself which one it is.
	{None, []int{xidRecoveryAction}},
	{RestartApp, []int{
		8, 11, 13, 25, 31, 32, 39, 40, 41, xidCleanup, 60, 68, 69, 70, 71, 72, 75, 76, 77, 78, 80, 82, 83, 84, 85, 86, 88, 89, 94,
		96, 97, 98, 99, 100, 101, 102, 103, 104, 105, 126, 127, 128, 129, 130, 131, 132, 133, 134, 135, 139,
	}},
	// Power or mechanics of the board; power smoothing is off.
	{Degraded, []int{54, 163}},
	{DrainReset, []int{48}},
	{Reset, []int{46, 62, 64, 95, 109, 110, 119, 120, 136, 140, 143, 155, 156, 158}},
	// NVLink.
	{Reset, []int{74, 144, 145, 146, 147, 148, 149, 150}},
	{Reboot, []int{79, 151}},
	{Replace, []int{142}},
}

const (
	// xidCleanup comes when the driver ends a program's work on the GPU, so alongside another
	// error it says nothing new.
	xidCleanup        = 45
	xidRecoveryAction = 154
)

// linked says whether the recovery action of a driver follows an error (the catalog's column "Xid 154
// linkage"). 119 has no entry there, but the kernel asks for a reset after three in a row
// (RPC_TIMEOUT_GPU_RESET_THRESHOLD in kernel_gsp.c of NVIDIA/open-gpu-kernel-modules).
func linked(code int, driverVersion string) bool {
	since := func(branch string) bool { return driverVersion == "" || natural.Compare(driverVersion, branch) >= 0 }
	switch code {
	case 46, 140, 151:
		return false
	case 109:
		return since("570")
	case 143:
		return since("575")
	}
	return true
}

// endedBy has the errors that another one cancels.
var endedBy = map[int]int{163: 162}

// ofXID is the catalog's action for an error. One that is not listed requires a reset.
func ofXID(code int) (action Action, listed bool) {
	for _, entry := range catalog {
		if slices.Contains(entry.codes, code) {
			return entry.action, true
		}
	}
	return Reset, false
}

// LastXID is the code of the last error that was reported and that nothing has cured, 0 if
// there is none. Errors of applications are left out.
func (r Record) LastXID() int {
	var last Cause
	for _, c := range r.Causes {
		action, _ := ofXID(c.XID)
		if c.XID != 0 && c.Action != None && action != RestartApp && !c.Last.Before(last.Last) {
			last = c
		}
	}
	return last.XID
}
