package nvidia

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	oci "github.com/opencontainers/runtime-spec/specs-go"

	"apportion.dev/apportion/pkg/gpu/measure"
)

// sight is what a CUDA program must find in its container.
type sight struct {
	uuid string
	// multiprocessors are the program's own, which under MPS are a part of the device's.
	multiprocessors int
	memoryMiB       int
	mps             bool
	// allowedMiB can be allocated, and then refusedMiB cannot.
	allowedMiB, refusedMiB int
}

// wholeGPU is an H100 without limits.
func wholeGPU(gpu int) sight {
	return sight{uuid: gpuUUID(gpu), multiprocessors: 132, memoryMiB: totalMiB - reservedMiB, allowedMiB: 70000, refusedMiB: 20000}
}

// smallPartition is the 1g.10gb on a GPU's first memory slice.
func smallPartition(gpu int) sight {
	return sight{uuid: partitionUUID(gpu, 7), multiprocessors: 16, memoryMiB: 9984, allowedMiB: 9000, refusedMiB: 1000}
}

// limitOf is the size of a share of a GPU, less its part of what the driver keeps.
func limitOf(mib int) int { return mib * (totalMiB - reservedMiB) / totalMiB }

// inShare is the device as the memory library shows it to shares. CUDA's context takes less than 1 GiB of that.
func (s sight) inShare(sizesMiB ...int) sight {
	s.memoryMiB = 0
	for _, mib := range sizesMiB {
		if strings.HasPrefix(s.uuid, "GPU-") {
			mib = limitOf(mib)
		}
		s.memoryMiB += mib
	}
	s.allowedMiB = s.memoryMiB - 1024
	s.refusedMiB = 1024
	return s
}

func (s sight) program(user uint32) cudaProgram {
	return cudaProgram{user: user, allocateMiB: []int{s.allowedMiB, s.refusedMiB}}
}

func (s sight) check(t *testing.T, report measure.Report) {
	t.Helper()
	if len(report.Devices) != 1 || !report.Devices[0].Is(s.uuid) || report.Devices[0].MemoryBytes != uint64(s.memoryMiB)*mebibyte {
		t.Fatalf("CUDA sees %+v, want only %s with %d MiB", report.Devices, s.uuid, s.memoryMiB)
	}

	if got := report.Context.Multiprocessors; got != s.multiprocessors {
		t.Errorf("the program has %d multiprocessors of %s, want %d", got, s.uuid, s.multiprocessors)
	}
	// Driver 535 does not tell.
	if got := report.Context.MPS; got != nil && *got != s.mps {
		t.Errorf("the program on %s is a client of MPS: %v, want %v", s.uuid, *got, s.mps)
	}

	if err := report.Allocations[0].Error; err != nil {
		t.Errorf("%d MiB of %s: %v", s.allowedMiB, s.uuid, err)
	}
	if err := report.Allocations[1].Error; err == nil || err.Code != measure.OutOfMemory {
		t.Errorf("another %d MiB of %s give %v, want a lack of memory", s.refusedMiB, s.uuid, err)
	}
}

// sees runs a program as a user, which must find this.
func (p *pod) sees(user uint32, want sight) {
	p.n.t.Helper()
	want.check(p.n.t, p.run(want.program(user)))
}

func TestCUDASeesExactlyTheDeviceOfItsClaim(t *testing.T) {
	overDouble(t, setup{gpus: 4, short: true, mps: true}, func(t *testing.T, m *machine) {
		m.allowPartitions(3)
		n := m.startPluginWithMPS()

		underMPS := n.admit(gpuName(0), quarterOfCompute)
		whole := n.admit(gpuName(1), nil)
		share := n.admit(gpuName(2), amounts{"memory": "10Gi"})
		large := n.admit(partitionName(3, "3g-40gb", 4), nil)
		small := n.admit(partitionName(3, "1g-10gb", 0), nil)

		for _, user := range []uint32{rootUser, nobody} {
			underMPS.sees(user, quarterOf(0))
			whole.sees(user, wholeGPU(1))
			share.sees(user, wholeGPU(2).inShare(10240))
			large.sees(user, sight{uuid: partitionUUID(3, 2), multiprocessors: 60, memoryMiB: 40448, allowedMiB: 39000, refusedMiB: 2000})
			small.sees(user, smallPartition(3))
		}
	})
}

// advisedMiB is what a program takes that follows the manual: a fraction of CUDA's total memory.
func (p *pod) advisedMiB() int {
	p.n.t.Helper()
	r := p.start(cudaProgram{})
	total := r.report().Context.TotalBytes
	r.awaitEnd()

	for _, variable := range r.env {
		if text, found := strings.CutPrefix(variable, "APPORTION_GPU_MEMORY_UTILIZATION="); found {
			fraction, err := strconv.ParseFloat(text, 64)
			noError(p.n.t, err)
			return int(fraction * float64(total/mebibyte))
		}
	}
	p.n.t.Fatalf("the container has no advice among its variables %q", r.env)
	return 0
}

func TestTheAdvisedMemoryFitsASmallShareUnderMPS(t *testing.T) {
	overDouble(t, setup{gpus: 1, mps: true}, func(t *testing.T, m *machine) {
		n := m.startPluginWithMPS("--mps-limit-shares")
		for _, mib := range []int{2048, 3584, 4096, 5632} {
			p := n.admit(gpuName(0), amounts{"memory": fmt.Sprint(mib, "Mi")})
			advised := p.advisedMiB()

			want := wholeGPU(0).inShare(mib)
			want.mps = true
			want.allowedMiB = advised
			want.refusedMiB = mib - advised
			p.sees(rootUser, want)
		}
	})
}

func TestTheWatchdogNamesThePodAboveItsShare(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		// This pod's context and the advised memory must fit its share together.
		modest := n.admitDeclining(gpuName(0), amounts{"memory": "3584Mi"})
		modest.start(cudaProgram{allocateMiB: []int{modest.advisedMiB()}, hold: true}).report()

		for _, cgroup := range []string{
			"cri-containerd-%s.scope",
			// With the kubelet on systemd, and containerd on cgroupfs.
			"kubepods-burstable-pod0.slice:cri-containerd:%s",
		} {
			greedy := n.admitDeclining(gpuName(0), amounts{"memory": "2Gi"})
			greedy.cgroup = cgroup
			r := greedy.start(cudaProgram{allocateMiB: []int{9000}, hold: true})
			r.report()
			n.await("the Event of the pod in the cgroup "+cgroup, func() bool { return greedy.hasEvent("MemoryOverrun") })
			r.end(syscall.SIGTERM)
		}

		// It has held its memory for longer than the other pods.
		if modest.hasEvent("MemoryOverrun") {
			t.Error("the pod that took the advised memory has the Event MemoryOverrun")
		}
	})
}

// privileged gives a container all of the node's devices, as containerd does.
func privileged(c *container) {
	c.config.Linux.Resources.Devices = []oci.LinuxDeviceCgroup{{Allow: true, Access: "rwm"}}
	for _, pattern := range []string{"/dev/nvidia[0-9]*", "/dev/nvidia-caps/*"} {
		// The patterns are valid.
		paths, _ := filepath.Glob(pattern)
		for _, path := range paths {
			c.config.Mounts = append(c.config.Mounts, oci.Mount{Source: path, Destination: path, Options: []string{"bind"}})
		}
	}
}

func TestTheManualsCommandSelectsThePrivilegedContainersDevice(t *testing.T) {
	manual, err := os.ReadFile("../../docs/troubleshooting.md")
	noError(t, err)
	command := string(regexp.MustCompile("export CUDA_VISIBLE_DEVICES=[^`]*").Find(manual))

	overDouble(t, setup{gpus: 4, short: true}, func(t *testing.T, m *machine) {
		m.allowPartitions(3)
		n := m.startPlugin()
		selects := func(p *pod, want sight) {
			program := want.program(rootUser)
			program.image = privileged
			program.setVariables = command
			want.check(t, p.run(program))
		}

		whole := n.admit(gpuName(2), nil)
		if seen := whole.run(cudaProgram{image: privileged}).Devices; len(seen) != 4 {
			t.Errorf("without the command, CUDA sees %+v, want all four GPUs", seen)
		}
		selects(whole, wholeGPU(2))

		selects(n.admit(partitionName(3, "1g-10gb", 0), nil), smallPartition(3))
		selects(n.admit(gpuName(1), amounts{"memory": "10Gi"}), wholeGPU(1).inShare(10240))
		selects(whole, wholeGPU(2))
	})
}
