package inventory

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// follow watches a fake machine until the test ends. It returns once XID 999 was received from
// every GPU: the source listens only after its first report.
func follow(t *testing.T, machine *fakegpu.Machine, gpus ...string) <-chan Node {
	t.Helper()
	source := NewNVML(Options{Library: machine.NVML(), SysFS: machine.SysFS(), PollInterval: 20 * time.Millisecond})
	ctx, cancel := context.WithCancel(t.Context())
	nodes, ended := make(chan Node), make(chan struct{})
	go func() {
		defer close(ended)
		source.Watch(ctx, func(node Node) {
			select {
			case nodes <- node:
			case <-ctx.Done():
			}
		})
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
		if err := source.Close(); err != nil {
			t.Error(err)
		}
	})
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	for heard := 0; heard < len(gpus); {
		select {
		case node := <-nodes:
			heard = 0
			for _, gpu := range node.GPUs {
				heard += min(1, len(gpu.XIDs))
			}
		case <-again.C:
			for _, gpu := range gpus {
				if err := machine.RaiseXID(gpu, 999); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	return nodes
}

// await waits until the GPUs have these XIDs besides 999, whatever their times.
func await(t *testing.T, nodes <-chan Node, want ...[]XID) {
	t.Helper()
	timeout := time.After(30 * time.Second)
	for diff := "never seen"; diff != ""; {
		select {
		case node := <-nodes:
			got := make([][]XID, len(node.GPUs))
			for i, gpu := range node.GPUs {
				for _, xid := range gpu.XIDs {
					if xid.Code != 999 {
						got[i] = append(got[i], xid)
					}
				}
			}
			diff = cmp.Diff(want, got, cmpopts.IgnoreFields(XID{}, "First", "Last"))
		case <-timeout:
			t.Fatalf("XIDs (-want +got):\n%s", diff)
		}
	}
}

func TestNoXIDIsLostWhileANeighbourIsLostOrTheDriverIsReplaced(t *testing.T) {
	machine, err := fakegpu.Create(filepath.Join(t.TempDir(), "machine"), fakegpu.Spec{
		Node: "node-a", DriverVersion: "580.95.05", GPUs: []string{"h100-sxm5-80gb", "h100-sxm5-80gb"},
	})
	if err != nil {
		t.Fatal(err)
	}
	partition, err := machine.CreateMIG("0", "1g.10gb", 0)
	if err != nil {
		t.Fatal(err)
	}
	nodes := follow(t, machine, "0", "1")
	// GPU instances of an eighth are numbered from 7.
	for _, do := range []func() error{
		func() error { return machine.RaiseInstanceXID("0", 94, 7) },
		func() error { return machine.DestroyMIG("", partition) },
		func() error { return machine.LoseGPU("0") },
		func() error { return machine.RestoreGPU("0") },
		func() error { return machine.SetDriverVersion("580.105.08") },
	} {
		if err := do(); err != nil {
			t.Fatal(err)
		}
		for range 5 {
			if err := machine.RaiseXID("1", 48); err != nil {
				t.Fatal(err)
			}
		}
	}
	await(t, nodes, []XID{{Code: 79, Count: 1}, {Code: 94, GPUInstance: new(7), Count: 1}}, []XID{{Code: 48, Count: 25}})
	// The one that came back is heard again.
	for heard := false; !heard; {
		if err := machine.RaiseXID("0", 31); err != nil {
			t.Fatal(err)
		}
		select {
		case node := <-nodes:
			heard = len(node.GPUs[0].XIDs) > 0 && node.GPUs[0].XIDs[0].Code == 31
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func TestFakeGPUsNeverGetTheHostsLog(t *testing.T) {
	for _, gpus := range [][]string{nil, {"l4"}} {
		machine, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", GPUs: gpus})
		if err != nil {
			t.Fatal(err)
		}
		if got := kernelLogOf(machine.DriverRoot())(); got != machine.DriverRoot()+"/dev/kmsg" {
			t.Errorf("a fake machine with the GPUs %q has the log %s", gpus, got)
		}
	}

	// A driver root with only the driver's files, as on GKE.
	if got := kernelLogOf(t.TempDir())(); got != "/dev/kmsg" {
		t.Errorf("got the log %s", got)
	}
}
