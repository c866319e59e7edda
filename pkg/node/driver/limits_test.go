package driver

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/memlimit"
	"apportion.dev/apportion/pkg/node/prepare"
	"apportion.dev/apportion/pkg/testing/cgrouptest"
)

// onHost does what the hook's probe does, with cgroups in a temporary directory.
func (r *rig) onHost(cmd *exec.Cmd) error {
	if r.hookOnHost != nil {
		return r.hookOnHost(cmd)
	}
	uuids := strings.Split(cmd.Args[slices.Index(cmd.Args, "--gpu")+1], ",")
	report, err := memlimit.Probe(r.machine.NVML(), uuids, cgrouptest.New(r.t, "misc").Pod)
	if err != nil {
		return err
	}
	return json.NewEncoder(cmd.Stdout).Encode(report)
}

// newLimitsRig is a stopped rig with a driver that has the functions for limits.
func newLimitsRig(t *testing.T) *rig {
	t.Helper()
	r := newStoppedRig(t, nil, "a100-sxm4-40gb", "a100-sxm4-40gb")
	r.config.Policy.MemoryEnforcement = devicemodel.MemoryEnforcementNVML
	if err := r.machine.SetDriverVersion("615.43.02"); err != nil {
		t.Fatal(err)
	}
	return r
}

// limitHookOf is the line of the limit hook in a claim's spec without its --driver-root.
func (r *rig) limitHookOf(uid string) string {
	r.t.Helper()
	data, err := os.ReadFile(filepath.Join(r.config.CDIRoot, "gpu.apportion.dev-claim_"+uid+".json"))
	var spec specs.Spec
	if err := errors.Join(err, json.Unmarshal(data, &spec)); err != nil {
		r.t.Fatal(err)
	}
	for _, hook := range spec.Devices[0].ContainerEdits.Hooks {
		if hook.Path == r.config.LimitHookOnHost() {
			return strings.TrimSuffix(strings.Join(hook.Args[1:], " "), " --driver-root "+r.config.HostDriverRoot)
		}
	}
	return ""
}

// NVML does not support a read of the root cgroup, from which the driver concluded that it had no
// limits at all.
func TestANodeWhoseLimitsWorkLimitsShares(t *testing.T) {
	r := newLimitsRig(t)
	r.start()
	gpus := r.published(2)
	if got := *gpus[0].Attributes["memoryEnforcement"].StringValue; got != "nvml" {
		t.Fatalf("memoryEnforcement is %q", got)
	}
	r.prepare(r.claim("whole", gpus[0].Name), r.claimOf("part", gpus[1].Name, "1Gi"))
	for uid, want := range map[string]string{
		"whole": "clear-memory-limit --gpu " + *gpus[0].Attributes["uuid"].StringValue,
		"part":  "limit-memory --gpu " + *gpus[1].Attributes["uuid"].StringValue + " --soft 1061158912 --hard 1061158912",
	} {
		if got := r.limitHookOf(uid); got != want {
			t.Errorf("the hook of claim %s is %q, want %q", uid, got, want)
		}
	}
}

func TestANodeSaysWhyItsLimitsDoNotWork(t *testing.T) {
	for _, test := range []struct {
		name string
		hook func(*exec.Cmd) error
		want string
	}{
		{"no backend", nil, "RmMemacctMode"},
		{"an old C library", func(cmd *exec.Cmd) error {
			_, err := io.WriteString(cmd.Stderr, cmd.Path+": /lib64/libc.so.6: version `GLIBC_2.34' not found\n")
			return errors.Join(err, errors.New("exit status 1"))
		}, "needs glibc 2.34 or newer"},
		{"no hook or no loader", (*exec.Cmd).Run, "does not start on the host"},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newLimitsRig(t)
			if err := r.machine.SetMemoryBackend(fakegpu.MemoryBackendOff); err != nil {
				t.Fatal(err)
			}
			r.hookOnHost = test.hook
			r.start()
			gpu := r.published(2)[0]
			if got := *gpu.Attributes["memoryEnforcement"].StringValue; got != "none" || len(gpu.Taints) > 0 {
				t.Errorf("memoryEnforcement is %q, taints are %v", got, gpu.Taints)
			}
			r.prepare(r.claimOf("part", gpu.Name, "1Gi"))
			if hook := r.limitHookOf("part"); hook != "" {
				t.Errorf("the claim has the hook %q", hook)
			}
			r.eventually("Events with the reason", func() bool {
				return r.hasEvent("MemoryLimitsUnavailable", "node-a", test.want) && r.hasEvent("MemoryNotEnforced", "claim-part", test.want)
			})
		})
	}
}

func TestTheHookIsToldOfASoftLimitOfTheWholeShare(t *testing.T) {
	hook := Config{}.limitHook("GPU-x", prepare.MemoryLimit{Soft: 2, Hard: 2, ReserveAll: true})
	if !slices.Contains(hook.Args, "--reserve-all") {
		t.Errorf("the hook is %q", hook.Args)
	}
}
