package inventory_test

import (
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// poll watches a machine that sends no events, and returns a function that waits for a node.
func poll(t *testing.T, m *fakegpu.Machine) (source *inventory.NVML, await func(what string, wanted func(inventory.GPU) bool)) {
	t.Helper()
	must(t, m.HideSymbols("nvmlEventSetCreate"))
	source = inventory.NewNVML(inventory.Options{Library: m.NVML(), SysFS: m.SysFS(), PollInterval: 5 * time.Millisecond})
	found := make(chan inventory.Node)
	ctx, stop := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	t.Cleanup(func() {
		stop()
		watching.Wait()
	})
	watching.Go(func() {
		source.Watch(ctx, func(node inventory.Node) {
			select {
			case found <- node:
			case <-ctx.Done():
			}
		})
	})

	return source, func(what string, wanted func(inventory.GPU) bool) {
		t.Helper()
		for deadline := time.After(20 * time.Second); ; {
			select {
			case node := <-found:
				if len(node.GPUs) > 0 && wanted(node.GPUs[0]) {
					return
				}
			case <-deadline:
				t.Fatalf("never: %s", what)
			}
		}
	}
}

func TestPollsStillNoticeWhatChanges(t *testing.T) {
	m, _ := machine(t, "h100-sxm5-80gb", "h100-sxm5-80gb")
	must(t, m.Fail("0", "name", "unknown"))
	_, await := poll(t, m)
	await("the name is missing", func(gpu inventory.GPU) bool { return gpu.ProductName == "" && gpu.NVLink.Switch })

	must(t, m.Heal("0", ""))
	await("a failed call is repeated", func(gpu inventory.GPU) bool { return gpu.ProductName != "" })

	must(t, m.SetMIGMode("0", true))
	_, err := m.CreateMIG("0", "3g.40gb", 0)
	must(t, err)
	await("an administrator's partition", func(gpu inventory.GPU) bool { return len(gpu.MIG.Instances) == 1 })
	must(t, m.DestroyMIG("0", "all"))
	must(t, m.SetMIGMode("0", false))
	await("the MIG mode is off", func(gpu inventory.GPU) bool { return !*gpu.MIG.Enabled && gpu.NVLink.Switch })
}

func TestAnIdleSourceRepeatsNoSearchAndNoFixedFact(t *testing.T) {
	m, _ := machine(t, "h100-sxm5-80gb")
	must(t, m.SetMIGMode("0", true))
	partition, err := m.CreateMIG("0", "3g.40gb", 0)
	must(t, err)
	source, await := poll(t, m)
	await("the first reading", func(inventory.GPU) bool { return true })
	read(t, source) // The second reading confirms the profiles.

	must(t, m.CountCalls())
	calls := map[string]int{}
	for calls["nvmlDeviceGetCount"] < 5 {
		_, err := source.ProcessMemory(partition)
		must(t, err)
		calls, err = m.Calls(os.Getpid())
		must(t, err)
	}
	for _, call := range []string{"nvmlDeviceGetHandleByUUID", "nvmlDeviceGetGpuInstanceProfileInfo", "nvmlDeviceGetName", "nvmlDeviceGetNvLinkRemoteDeviceType"} {
		if calls[call] > 0 {
			t.Errorf("%s was called %d times", call, calls[call])
		}
	}

	must(t, m.DestroyMIG("0", partition))
	_, err = m.CreateMIG("0", "1g.10gb", 0)
	must(t, err)
	if _, err := source.ProcessMemory(partition); err == nil {
		t.Error("a partition that is gone is measured with the handle of its successor")
	}
}
