package recovery

import (
	"testing"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/prepare"
)

func TestOnlyAnotherDeviceInItsPlaceIsProof(t *testing.T) {
	whole := prepare.Device{Device: "held", GPU: "GPU-a", Slot: "1"}
	part := prepare.Device{Device: "held", GPU: "GPU-a", Slot: "1", Placement: &prepare.Placement{Start: 0, Size: 4}}
	partition := func(start int, uuid string) devicemodel.Device {
		return devicemodel.Device{GPUUUID: "GPU-a", PCIBusID: "1", MIGDevice: uuid, Partition: &inventory.Partition{Start: start}, Size: 2}
	}

	for name, test := range map[string]struct {
		held     prepare.Device
		now      devicemodel.Device
		changing string
		gone     bool
	}{
		"another GPU in the slot":    {held: whole, now: devicemodel.Device{GPUUUID: "GPU-b", PCIBusID: "1"}, gone: true},
		"but the driver is changing": {held: whole, now: devicemodel.Device{GPUUUID: "GPU-b", PCIBusID: "1"}, changing: "upgrade"},
		"slow to appear":             {held: whole, now: devicemodel.Device{GPUUUID: "GPU-b", PCIBusID: "2"}},
		"a record without a slot":    {held: prepare.Device{Device: "held", GPU: "GPU-a"}, now: devicemodel.Device{GPUUUID: "GPU-b"}},
		"not partitioned yet":        {held: part, now: partition(0, "")},
		"partitioned beside it":      {held: part, now: partition(4, "MIG-x")},
		"partitioned across it":      {held: part, now: partition(2, "MIG-x"), gone: true},
		"no longer whole":            {held: whole, now: partition(4, "MIG-x"), gone: true},
	} {
		test.now.API.Name = "other"
		node := inventory.Node{Changing: test.changing, GPUs: []inventory.GPU{{UUID: test.now.GPUUUID}}}
		if got := Successor(test.held, node, &devicemodel.Model{Devices: []devicemodel.Device{test.now}}); (got == "other") != test.gone {
			t.Errorf("%s: the successor is %q", name, got)
		}
	}
}
