package devicemodel

import (
	"fmt"
	"maps"
	"slices"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/structured"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// withoutTurns returns a model as release 0.15.0 publishes it.
func withoutTurns(m *Model) *Model {
	for i := range m.Devices {
		m.Devices[i].API.Capacity = WithoutTurn(m.Devices[i].API.Capacity)
	}
	return m
}

func spreadShare() resourceapi.DeviceClaim {
	claim := gpus(1, "1Gi")
	gpurequest.Spread(&claim.Requests[0])
	return claim
}

func TestNoShareWaitsForATurn(t *testing.T) {
	facts := manyH100s(t, 2)
	current := Build(facts, Policy{})
	old := withoutTurns(Build(facts, Policy{}))

	type burst struct {
		on     *Model
		claim  resourceapi.DeviceClaim
		claims int
	}
	for name, test := range map[string]struct {
		bursts []burst
		want   string
	}{
		"they spread":                {[]burst{{current, spreadShare(), 4}}, "[2 2]"},
		"the turns are used up":      {[]burst{{current, spreadShare(), 10}, {current, gpus(1, "1Gi"), 1}}, "[4 7]"},
		"other claims take no turn":  {[]burst{{current, gpus(1, "1Gi"), 3}, {current, spreadShare(), 2}}, "[1 4]"},
		"an old node":                {[]burst{{old, spreadShare(), 4}}, "[4]"},
		"an upgrade":                 {[]burst{{old, spreadShare(), 3}, {current, spreadShare(), 2}}, "[1 4]"},
		"a rollback":                 {[]burst{{current, spreadShare(), 2}, {old, spreadShare(), 1}, {old, gpus(1, "1Gi"), 1}}, "[1 3]"},
		"a whole GPU before upgrade": {[]burst{{old, gpus(1), 1}, {current, spreadShare(), 2}}, "[1 2]"},
	} {
		s := newScheduler()
		onGPU := map[string]int{}
		for _, b := range test.bursts {
			for range b.claims {
				// A claim that waits is counted under "[]", and so changes the result.
				onGPU[fmt.Sprint(s.place(t, b.on, b.claim))]++
			}
		}
		if got := fmt.Sprint(slices.Sorted(maps.Values(onGPU))); got != test.want || onGPU["[]"] > 0 {
			t.Errorf("%s: the GPUs have the claims %v, want %s", name, onGPU, test.want)
		}
	}
}

func TestEverySettingStaysWithinTheLimitOfAttributes(t *testing.T) {
	facts := readNode(t, "h100-sxm5-80gb", "h100-sxm5-80gb", "rtx-pro-6000-96gb", "l4")
	policy := Policy{MemoryEnforcement: MemoryEnforcementNVML, Spread: true, Passthrough: true, ComputeDomains: true, WholeGPUsFirst: true}
	for _, driver := range []string{testDriver, "gpu.nvidia.com"} {
		// A machine lacks some facts, so the names of all devices of a type are counted together.
		devices := manualDevices(t)
		for _, sharing := range []SharingPolicy{{}, {Replicas: 4}, {Replicas: 4, Strategy: StrategyMPS}} {
			policy.Sharing = sharing
			devices = append(devices, Build(facts, policy.ForDriver(driver)).Devices...)
		}

		names := map[string]map[string]bool{}
		for _, d := range devices {
			kind := *d.API.Attributes[AttributeType].StringValue
			if names[kind] == nil {
				names[kind] = map[string]bool{}
			}
			for name := range d.API.Attributes {
				names[kind]["attribute "+string(name)] = true
			}
			for name := range d.API.Capacity {
				names[kind]["capacity "+string(name)] = true
			}
		}

		for _, kind := range slices.Sorted(maps.Keys(names)) {
			t.Logf("%s, %s: %d attributes and capacities", driver, kind, len(names[kind]))
			if len(names[kind]) > resourceapi.ResourceSliceMaxAttributesAndCapacitiesPerDevice {
				t.Errorf("%s, %s: the API refuses %q", driver, kind, slices.Sorted(maps.Keys(names[kind])))
			}
		}
	}
}

// BenchmarkTurn reports the CPU time of kube-scheduler's allocator with the capacity turn, as a multiple
// of that without, for claims that do not spread. The two alternate, so that load affects them alike.
func BenchmarkTurn(b *testing.B) {
	facts := manyH100s(b, 8)
	with := busyAllocators(b, Build(facts, Policy{}))
	without := busyAllocators(b, withoutTurns(Build(facts, Policy{})))

	for _, count := range []int64{1, 8} {
		b.Run(fmt.Sprint(count, " GPUs"), func(b *testing.B) {
			var timeWith, timeWithout time.Duration
			for b.Loop() {
				timeWith += timeToFilter(b, with, gpus(count))
				timeWithout += timeToFilter(b, without, gpus(count))
			}
			b.ReportMetric(float64(timeWith)/float64(timeWithout), "ratio")
		})
	}
}

// busyAllocators returns one for each number of whole GPUs that claims can hold on a node of eight.
func busyAllocators(b *testing.B, m *Model) []structured.Allocator {
	b.Helper()
	var all []structured.Allocator
	s := newScheduler()
	for range 9 {
		all = append(all, s.allocator(b, m))
		s.place(b, m, gpus(1))
	}
	return all
}

func timeToFilter(b *testing.B, allocators []structured.Allocator, spec resourceapi.DeviceClaim) time.Duration {
	b.Helper()
	claims := []*resourceapi.ResourceClaim{{Spec: resourceapi.ResourceClaimSpec{Devices: spec}}}
	start := cpuTime(b)
	for _, allocator := range allocators {
		if _, err := allocator.Allocate(b.Context(), &corev1.Node{Name: "node-a"}, claims); err != nil {
			b.Fatal(err)
		}
	}
	return cpuTime(b) - start
}

func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
