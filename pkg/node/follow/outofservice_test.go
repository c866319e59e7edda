package follow

import (
	"slices"
	"testing"
	"time"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

func TestACardOutOfServiceIsReplacedInAnotherSlot(t *testing.T) {
	old := inventory.GPU{UUID: "GPU-11111111-1111-1111-1111-111111111111", PCIBusID: "0000:1b:00.0"}
	other := inventory.GPU{UUID: "GPU-22222222-2222-2222-2222-222222222222", PCIBusID: "0000:2b:00.0"}
	added := inventory.GPU{UUID: "GPU-33333333-3333-3333-3333-333333333333", PCIBusID: "0000:3b:00.0"}
	swapped := inventory.GPU{UUID: added.UUID, PCIBusID: other.PCIBusID}
	type gpus = []inventory.GPU

	for name, test := range map[string]struct {
		node      inventory.Node
		entry     string
		forgotten bool
	}{
		"replaced":                   {inventory.Node{GPUs: gpus{other, added}}, old.UUID, true},
		"not out of service":         {inventory.Node{GPUs: gpus{other, added}}, other.UUID, false},
		"not replaced":               {inventory.Node{GPUs: gpus{other}}, old.UUID, false},
		"another card was replaced":  {inventory.Node{GPUs: gpus{swapped}}, old.UUID, false},
		"one new card for two":       {inventory.Node{GPUs: gpus{added}}, old.UUID, false},
		"it is still on the PCI bus": {inventory.Node{GPUs: gpus{other, added}, LeftOut: []string{old.PCIBusID}}, old.UUID, false},
	} {
		now := time.Unix(1e9, 0)
		saved := health.StepAll(nil, inventory.Node{GPUs: gpus{old, other}}, health.Setting{BootID: "before"}, now)
		s, _ := Step(New(devicemodel.Policy{}, "after"), Started{Node: test.node, Health: saved, AwaitCordon: true}, now)
		s, effects := Step(s, CordonChanged{OutOfService: []string{test.entry}}, now)

		_, known := s.View().Health[old.UUID]
		erased := slices.ContainsFunc(effects, func(e Effect) bool {
			save, ok := e.(SaveHealth)
			return ok && slices.Contains(save.Forgotten, old.UUID)
		})
		if known == test.forgotten || erased != test.forgotten {
			t.Errorf("%s: the old card is known: %t, and erased from the disk: %t", name, known, erased)
		}
	}
}
