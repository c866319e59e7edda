// Package standalone_test has the tests of the standalone plugin that need other modules.
package standalone_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/version"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
	"apportion.dev/apportion/pkg/try/standalone"
)

var must = shell.Must

// oldScheduler asks the allocator of 1.36.1 for whole GPUs of a node on which a partition is held.
// The test is about that release, so it ignores E2E_KUBERNETES.
type oldScheduler struct {
	program string
	plugin  *standalone.Plugin
	held    *resourceapi.ResourceClaim
}

// allocate returns the devices, or what the program said when it failed. A count of 0 is all.
func (s oldScheduler) allocate(t *testing.T, published []*resourceapi.ResourceSlice, count int64) (devices []string, failure string) {
	t.Helper()
	request := &resourceapi.ExactDeviceRequest{DeviceClassName: standalone.DriverName, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: count}
	if count == 0 {
		request.AllocationMode = resourceapi.DeviceAllocationModeAll
	}
	claim := &resourceapi.ResourceClaim{}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: "gpu", Exactly: request}}
	question, err := json.Marshal(map[string]any{
		"Node": s.plugin.NodeObject(), "Slices": published, "Class": manifests.DriverClasses(standalone.DriverName)[0],
		"Shares": s.held.Status.Allocation.Devices.Results, "Claims": []*resourceapi.ResourceClaim{claim},
	})
	must(t, err)
	cmd := exec.CommandContext(t.Context(), s.program)
	cmd.Stdin = bytes.NewReader(question)
	answer, err := cmd.CombinedOutput()
	if err != nil {
		return nil, string(answer)
	}
	var allocations []resourceapi.AllocationResult
	must(t, json.Unmarshal(answer, &allocations))
	for _, allocation := range allocations {
		for _, result := range allocation.Devices.Results {
			devices = append(devices, result.Device)
		}
	}
	return devices, ""
}

// The partition is one that an earlier release of ours created, which offered them on 1.36.1.
func TestTheSchedulerOf1361NeitherPanicsNorGivesOutAPartitionedGPU(t *testing.T) {
	ctx := t.Context()
	s := oldScheduler{program: filepath.Join(t.TempDir(), "kube136")}
	if output, err := exec.CommandContext(ctx, "go", "build", "-C", "../kube136", "-o", s.program, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	program, err := cluster.Program(ctx, cluster.PluginProgram)
	must(t, err)
	api := standalone.StartAPI()
	t.Cleanup(api.Stop)
	api.SetVersion(version.Info{GitVersion: "v1.36.2"})
	s.plugin, err = standalone.Start(ctx, standalone.Options{Program: program, GPUs: "h100-sxm5-80gb:2", API: api})
	must(t, err)
	t.Cleanup(func() { must(t, s.plugin.Stop()) })
	withCounters, devices := s.plugin.Slices(), s.plugin.Devices()
	partition := devices[slices.IndexFunc(devices, func(d resourceapi.Device) bool { return strings.Contains(d.Name, "3g") })]
	partitioned := partition.ConsumesCounters[0].CounterSet
	s.held, err = s.plugin.Allocate("held", partition)
	must(t, err)
	must(t, s.plugin.Prepare(ctx, s.held))

	// Unless it fails on what 1.36.2 gets, the rest proves nothing.
	if _, failure := s.allocate(t, withCounters, 0); !strings.Contains(failure, "panic") {
		t.Errorf("with counters, a claim for all GPUs gives %q, want a panic", failure)
	}
	if got, failure := s.allocate(t, withCounters, 2); !slices.Contains(got, partitioned) {
		t.Errorf("with counters, a claim for two GPUs gets %q%s, want %s too", got, failure, partitioned)
	}

	api.SetVersion(version.Info{GitVersion: "v1.36.1"})
	must(t, s.plugin.Restart(ctx))
	var published []*resourceapi.ResourceSlice
	must(t, cluster.Eventually(ctx, "the pool is written again", func(context.Context) (bool, error) {
		published = s.plugin.Slices()
		return len(published) == 1 && published[0].Spec.Pool.ResourceSliceCount == 1, fmt.Errorf("it has %d slices", len(published))
	}))
	for count, want := range []int{1, 1, 0} {
		if got, failure := s.allocate(t, published, int64(count)); failure != "" || len(got) != want || slices.Contains(got, partitioned) {
			t.Errorf("a claim with the count %d gets %q%s, want %d GPUs other than %s", count, got, failure, want, partitioned)
		}
	}
}
