package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/node/memlimit"
	"apportion.dev/apportion/pkg/testing/cgrouptest"
)

// node is a rig with a backend, whose container is in a tree of cgroup v2.
type node struct {
	*rig
	cgrouptest.Tree
	t *testing.T
}

var backends = []fakegpu.MemoryBackend{fakegpu.MemoryBackendMisc, fakegpu.MemoryBackendDmem}

func newNode(t *testing.T, backend fakegpu.MemoryBackend) node {
	t.Helper()
	controllers := []string{"memory", "misc"}
	if backend == fakegpu.MemoryBackendDmem {
		controllers = append(controllers, "dmem")
	}
	n := node{newRig(t, "615.43.02"), cgrouptest.New(t, controllers...), t}
	if err := n.machine.SetMemoryBackend(backend); err != nil {
		t.Fatal(err)
	}
	return n
}

// hook runs the program from a cgroup of the container's pod.
func (n node) hook(args ...string) (code int, stdout, stderr string) {
	root := n.root("0::/pods/pod/container\n")
	root["proc/self/cgroup"].Data = []byte("0::/pods/pod/plugin\n")
	root["proc/self/mountinfo"].Data = []byte("30 23 0:26 / " + n.Root + " rw - cgroup2 cgroup2 rw\n")
	root[n.Container[1:]] = root[n.cgroup[1:]]
	var out, err bytes.Buffer
	code = run(args, root, n.open, strings.NewReader(state), &out, &err)
	return code, out.String(), err.String()
}

// start runs the hooks of a new container as a runtime does.
func (n node) start(hooks ...[]string) {
	n.t.Helper()
	cgrouptest.Replace(n.t, n.Container)
	n.hooks = hooks
	for _, args := range hooks {
		if code, _, stderr := n.hook(args...); code != 0 || stderr != "" {
			n.t.Fatalf("%q: exit %d: %s", args, code, stderr)
		}
	}
}

// limit is a hook's line as the plugin writes it, and as commit 4ecf7c2 did.
func (n node) limit(soft, hard string, more ...string) []string {
	return append(append([]string{"limit-memory"}, n.share(soft, hard)...), more...)
}

func (n node) clear() []string {
	return []string{"clear-memory-limit", "--gpu", n.uuid, "--driver-root", n.machine.DriverRoot()}
}

// wantMost checks how many bytes the container can allocate.
func (n node) wantMost(bytes uint64, limited bool) {
	n.t.Helper()
	a, err := n.machine.NewAllocator(n.uuid, n.Container)
	if err != nil {
		n.t.Fatal(err)
	}
	if err := a.Allocate(bytes); err != nil {
		n.t.Errorf("%d bytes: %v", bytes, err)
	}
	if err := a.Allocate(1); errors.Is(err, fakegpu.ErrOutOfMemory) != limited {
		n.t.Errorf("a byte more than %d: %v, want limited %t", bytes, err, limited)
	}
	if err := a.Close(); err != nil {
		n.t.Error(err)
	}
}

func TestSharesOfOneContainerAddUp(t *testing.T) {
	for _, backend := range backends {
		n := newNode(t, backend)
		other, err := n.machine.AddGPU("t4", -1)
		if err != nil {
			t.Fatal(err)
		}
		n.start(n.limit("100", "200"), n.limit("1000", "1000"), n.limit("1000", "1000"), n.limit("7", "7", "--gpu", other))
		n.wantMost(2200, true)
	}
}

func TestALimitOfThePodIsNotAddedToAShare(t *testing.T) {
	n := newNode(t, fakegpu.MemoryBackendMisc)
	if err := memlimit.Apply(n.machine.NVML(), n.uuid, n.Pod, memlimit.Limit{Soft: 5000, Hard: 5000}); err != nil {
		t.Fatal(err)
	}
	n.start(n.limit("400", "400"))
	n.wantMost(400, true)
}

func TestAContainerDoesNotGetTheLimitOfAnEarlierOne(t *testing.T) {
	for _, backend := range backends {
		n := newNode(t, backend)
		n.start(n.limit("1000", "1000"))
		n.start(n.limit("400", "400"))
		n.wantMost(400, true)
		n.start(n.clear())
		n.wantMost(5000, false)
	}
}

func TestADeviceWithoutALimitDoesNotFreeAShareOfTheSameGPU(t *testing.T) {
	n := newNode(t, fakegpu.MemoryBackendMisc)
	n.start(n.limit("400", "400"), n.clear())
	n.wantMost(400, true)
}

func TestAContainerStartsThoughNoLimitCanBeCleared(t *testing.T) {
	n := newNode(t, fakegpu.MemoryBackendMisc)
	if err := n.machine.SetDriverVersion("580.95.05"); err != nil {
		t.Fatal(err)
	}
	if code, _, stderr := n.hook(n.clear()...); code != 0 || !strings.Contains(stderr, "warning: the container may have an old memory limit") {
		t.Errorf("exit %d: %s", code, stderr)
	}
}

func TestOnlySoftLimitsThatClaimsAskForReachTheAncestors(t *testing.T) {
	n := newNode(t, fakegpu.MemoryBackendDmem)
	n.start(n.limit("1000", "1000"))
	n.start(n.limit("1000", "1000"))
	n.wantLimit(t, n.Container, 0, 1000)
	n.wantLimit(t, n.Pods, 0, math.MaxUint64)
	n.start(n.limit("1000", "1000"), n.limit("30", "200"), n.limit("400", "400", "--reserve-all"))
	n.wantLimit(t, n.Container, 430, 1600)
	n.start(n.limit("200", "1000", "--default-soft"))
	n.wantLimit(t, n.Container, 0, 1000)

	n = newNode(t, fakegpu.MemoryBackendMisc)
	n.start(n.limit("1000", "1000"))
	n.wantLimit(t, n.Container, 1000, 1000)
}

func TestAContainerWithoutTheControllerDoesNotStart(t *testing.T) {
	for _, backend := range backends {
		n := newNode(t, backend)
		cgrouptest.Enable(t, n.Pod, "memory")
		want := "the " + string(backend) + " controller is not enabled in " + n.Pod
		if code, _, stderr := n.hook(n.limit("1", "1")...); code != 1 || !strings.Contains(stderr, want) {
			t.Errorf("exit %d, want %q: %s", code, want, stderr)
		}
	}
}

func TestTheProbeSaysWhetherLimitsWorkAndLeavesNothing(t *testing.T) {
	for _, test := range []struct {
		name    string
		backend fakegpu.MemoryBackend
		before  func(node) error
		want    string
	}{
		{"misc", fakegpu.MemoryBackendMisc, nil, ""},
		{"dmem", fakegpu.MemoryBackendDmem, nil, ""},
		{"no backend", fakegpu.MemoryBackendOff, nil, "RmMemacctMode"},
		{"no controller", fakegpu.MemoryBackendMisc, func(n node) error { cgrouptest.Enable(t, n.Pod); return nil }, "misc controller is not enabled"},
		{"after a crash", fakegpu.MemoryBackendDmem, func(n node) error {
			left := filepath.Join(n.Pod, "apportion-probe")
			return errors.Join(os.Mkdir(left, 0o700), memlimit.Apply(n.machine.NVML(), n.uuid, left, memlimit.Limit{Hard: 1}))
		}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			n := newNode(t, test.backend)
			if test.before != nil {
				if err := test.before(n); err != nil {
					t.Fatal(err)
				}
			}
			const absent = "GPU-00000000-0000-4000-8000-000000000000"
			code, stdout, stderr := n.hook("probe-memory-limits", "--gpu", absent+","+n.uuid, "--driver-root", n.machine.DriverRoot())
			var report memlimit.ProbeReport
			if err := json.Unmarshal([]byte(stdout), &report); code != 0 || err != nil {
				t.Fatalf("exit %d, %v: %s", code, err, stderr)
			}
			got, tried := report.Problems[n.uuid]
			if !tried || (got == "") != (test.want == "") || !strings.Contains(got, test.want) || report.Problems[absent] == "" {
				t.Errorf("problems are %q, want %q", report.Problems, test.want)
			}
			n.wantNoScratch()
		})
	}
}

// wantNoScratch checks that the probe's cgroup is gone, and that one in its place has no limit.
func (n node) wantNoScratch() {
	n.t.Helper()
	scratch := filepath.Join(n.Pod, "apportion-probe")
	if err := os.Mkdir(scratch, 0o700); err != nil {
		n.t.Fatal(err)
	}
	lib := n.machine.NVML()
	if ret := lib.Init(); ret != nvml.SUCCESS {
		n.t.Fatal(ret)
	}
	device, ret := lib.DeviceGetHandleByUUID(n.uuid)
	if ret != nvml.SUCCESS {
		n.t.Fatal(ret)
	}
	if got, ret := device.GetMemoryLimits_v1(scratch); ret == nvml.SUCCESS && got.HardLimit != math.MaxUint64 {
		n.t.Errorf("a limit of %d bytes is left", got.HardLimit)
	}
	if ret := lib.Shutdown(); ret != nvml.SUCCESS {
		n.t.Error(ret)
	}
}
