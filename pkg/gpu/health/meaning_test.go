package health

import (
	"testing"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

func TestAnXidHasTheExportersDescription(t *testing.T) {
	for code, want := range map[int]string{173: "Xid 173 on the GPU (Chip-to-chip link failed)", 999: "Xid 999 on the GPU, which is unknown"} {
		gpu := &inventory.GPU{UUID: "GPU-1", XIDs: []inventory.XID{{Code: code, Count: 1, First: start, Last: start}}}
		if got := Step(Record{}, Facts{GPU: gpu}, start).Status(); got.Reason != want || got.Action != Reset {
			t.Errorf("got %+v, want a reset because of %q", got, want)
		}
	}
}
