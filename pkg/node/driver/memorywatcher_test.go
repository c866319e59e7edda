package driver

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/prepare"
)

func TestMemoryWithoutAClaim(t *testing.T) {
	const uuid = "GPU-4f3a1b2c-7ee2-57ea-a843-54b8bde8d8da"
	// look has the GiB of each process on a GPU of 80 GiB.
	type look struct {
		processes     map[int]uint64
		claimed, want bool
	}
	leak := map[int]uint64{1: 70}

	for name, looks := range map[string][]look{
		"a process of the host": {{leak, false, false}, {leak, false, true}, {leak, false, true}, {nil, false, false}},
		"a display server":      {{map[int]uint64{1: 3}, false, false}, {map[int]uint64{1: 3}, false, false}},
		"a process that ends":   {{leak, true, false}, {leak, false, false}, {nil, false, false}},
		"short processes":       {{leak, false, false}, {map[int]uint64{2: 70}, false, false}},
		"a claim's process":     {{leak, false, false}, {leak, true, false}, {leak, true, false}},
		"a pod fails beside it": {
			{leak, false, false}, {leak, false, true}, {map[int]uint64{1: 70, 2: 9}, true, true}, {map[int]uint64{2: 70}, true, false},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var now look
			var events []string
			node := inventory.Node{GPUs: []inventory.GPU{{UUID: uuid}}}
			w := &memoryWatcher{
				view: current.New(follow.View{Model: devicemodel.Build(node, devicemodel.Policy{})}), metrics: NewMetrics(), reorder: func() {},
				warn: func(_, format string, args ...any) { events = append(events, fmt.Sprintf(format, args...)) },
				records: func() ([]*prepare.Record, error) {
					if !now.claimed {
						return nil, nil
					}
					return []*prepare.Record{{Devices: []prepare.Device{{GPU: uuid}}}}, nil
				},
				deviceMemory: func(string) (used, usable uint64, _ error) {
					for _, size := range now.processes {
						used += size << 30
					}
					return used, 80 << 30, nil
				},
				processMemory: func(string) (map[int]uint64, error) {
					bytes := maps.Clone(now.processes)
					for pid := range bytes {
						bytes[pid] <<= 30
					}
					return bytes, nil
				},
			}

			for i, next := range looks {
				now = next
				w.look()
				if got := strings.Contains(w.problem().Message, "gpu-4f3a1b2c"); got != now.want {
					t.Errorf("after look %d, the problem is %+v", i+1, w.problem())
				}
			}
			reported := slices.ContainsFunc(looks, func(l look) bool { return l.want })
			if reported != (len(events) == 1 && strings.Contains(events[0], "71680 MiB")) || len(events) > 1 {
				t.Errorf("the Events are %q", events)
			}
		})
	}
}
