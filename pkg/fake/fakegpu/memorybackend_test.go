package fakegpu

import (
	"errors"
	"math"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/testing/cgrouptest"
)

func withBackend(t *testing.T, backend MemoryBackend) (*Machine, nvml.Device, cgrouptest.Tree) {
	t.Helper()
	m, d := newLimitsMachine(t)
	must(t, m.SetMemoryBackend(backend))
	return m, d, cgrouptest.New(t, "memory", "misc", "dmem")
}

func wantFit(t *testing.T, m *Machine, cgroup string, bytes uint64, fits bool) {
	t.Helper()
	a := allocator(t, m, cgroup)
	if err := a.Allocate(bytes); (err == nil) != fits || err != nil && !errors.Is(err, ErrOutOfMemory) {
		t.Errorf("%d bytes: %v, want fits %t", bytes, err, fits)
	}
	must(t, a.Close())
}

func TestWhatEachBackendAnswers(t *testing.T) {
	const ok, unsupported = nvml.SUCCESS, nvml.ERROR_NOT_SUPPORTED
	for backend, want := range map[MemoryBackend][5]nvml.Return{
		MemoryBackendMisc: {unsupported, unsupported, unsupported, ok, ok},
		MemoryBackendDmem: {unsupported, unsupported, ok, ok, nvml.ERROR_NOT_FOUND},
		MemoryBackendOff:  {unsupported, unsupported, unsupported, unsupported, unsupported},
	} {
		_, d, tree := withBackend(t, backend)
		var got [5]nvml.Return
		got[0] = d.SetMemoryLimits_v1(tree.Root, 0, gib)
		_, got[1] = d.GetMemoryLimits_v1(tree.Root)
		_, got[2] = d.GetMemoryLimits_v1(tree.Container)
		got[3] = d.SetMemoryLimits_v1(tree.Container, 0, gib)
		cgrouptest.Enable(t, tree.Pod, "memory")
		got[4] = d.SetMemoryLimits_v1(tree.Container, 0, gib)
		if got != want {
			t.Errorf("%s: set the root, read it, read a new cgroup, set it, set it without the controller: %v, want %v", backend, got, want)
		}
	}
}

func TestWithMiscTheNearestLimitIsReadAndCounts(t *testing.T) {
	m, d, tree := withBackend(t, MemoryBackendMisc)
	setLimit(t, d, tree.Pods, gib, 2*gib)
	wantLimit(t, d, tree.Container, gib, 2*gib, 0)
	wantFit(t, m, tree.Container, 3*gib, false)
	setLimit(t, d, tree.Container, 0, 4*gib)
	wantFit(t, m, tree.Container, 3*gib, true)
}

func TestWithDmemLimitsNestAndAreNotReadBelow(t *testing.T) {
	m, d, tree := withBackend(t, MemoryBackendDmem)
	setLimit(t, d, tree.Pod, 0, 2*gib)
	wantLimit(t, d, tree.Container, 0, math.MaxUint64, 0)
	setLimit(t, d, tree.Container, 0, 4*gib)
	wantFit(t, m, tree.Container, 3*gib, false)
	cgrouptest.Enable(t, tree.Pod, "memory")
	wantLimit(t, d, tree.Container, 0, 2*gib, 0)
}

func TestWithDmemSoftLimitsPileUpInTheAncestors(t *testing.T) {
	_, d, tree := withBackend(t, MemoryBackendDmem)
	setLimit(t, d, tree.Container, 3*gib, 4*gib)
	cgrouptest.Replace(t, tree.Container)
	setLimit(t, d, tree.Container, 2*gib, 4*gib)
	wantLimit(t, d, tree.Pods, 5*gib, math.MaxUint64, 0)
	setLimit(t, d, tree.Container, 0, math.MaxUint64)
	wantLimit(t, d, tree.Pods, 3*gib, math.MaxUint64, 0)
}

func TestWithMiscANewCgroupMayHaveAnOldLimit(t *testing.T) {
	m, d, tree := withBackend(t, MemoryBackendMisc)
	setLimit(t, d, tree.Container, gib, gib)
	cgrouptest.Replace(t, tree.Container)
	wantLimit(t, d, tree.Container, gib, gib, 0)
	wantFit(t, m, tree.Container, 2*gib, false)
}

func TestWithMiscALimitWithoutTheControllerStopsNothing(t *testing.T) {
	m, d, tree := withBackend(t, MemoryBackendMisc)
	cgrouptest.Enable(t, tree.Pod, "memory")
	setLimit(t, d, tree.Container, gib, gib)
	wantLimit(t, d, tree.Container, gib, gib, 0)
	wantFit(t, m, tree.Container, 2*gib, true)
}

func TestAProcessSeesItsLimitAsTheMemory(t *testing.T) {
	m, d, tree := withBackend(t, MemoryBackendDmem)
	setLimit(t, d, tree.Container, 0, 4*gib)
	a := allocator(t, m, tree.Container)
	must(t, a.Allocate(gib))
	if free, total, err := a.Memory(); free != 3*gib || total != 4*gib || err != nil {
		t.Errorf("%d of %d bytes are free, %v", free, total, err)
	}
	must(t, a.Close())
}
