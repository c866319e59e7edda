package memlimit

import (
	"math"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/testing/cgrouptest"
)

func TestTheBackendIsDmemWhereItHasAGPU(t *testing.T) {
	for _, test := range []struct {
		name, file, regions string
		want                Backend
	}{
		{"an older kernel", "cgroup.stat", "", Misc},
		{"the root of the hierarchy", "dmem.capacity", "nvidia/00000000:02:00.0/vidmem 102641958912", Dmem},
		{"the root of a cgroup namespace", "dmem.max", "drm/0000:03:00.0/vram0 max\nnvidia/00000000:02:00.0/vidmem max", Dmem},
		{"RmMemacctMode=1", "dmem.capacity", "drm/0000:03:00.0/vram0 8514437120", Misc},
	} {
		tree := cgrouptest.New(t)
		cgrouptest.Write(t, tree.Root, test.file, test.regions)
		if got, err := BackendOf(tree.Container); got != test.want || err != nil {
			t.Errorf("%s: %q, %v; want %q", test.name, got, err, test.want)
		}
	}
}

func TestSharesOfMoreThanCanBeCounted(t *testing.T) {
	shares := []Share{{Limit: Limit{1, gib}}, {Limit: Limit{1, math.MaxUint64 - 1}}}
	if total, err := Total(shares, Misc); err == nil || !strings.Contains(err.Error(), "overflows") {
		t.Errorf("%v, %v", total, err)
	}
}
