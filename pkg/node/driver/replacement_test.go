package driver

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
		problem  string
		gone     bool
	}{
		"another GPU in the slot":    {held: whole, now: devicemodel.Device{GPUUUID: "GPU-b", PCIBusID: "1"}, gone: true},
		"but the driver is changing": {held: whole, now: devicemodel.Device{GPUUUID: "GPU-b", PCIBusID: "1"}, changing: "upgrade"},
		"but NVML has a problem":     {held: whole, now: devicemodel.Device{GPUUUID: "GPU-b", PCIBusID: "1"}, problem: "no driver"},
		"slow to appear":             {held: whole, now: devicemodel.Device{GPUUUID: "GPU-b", PCIBusID: "2"}},
		"a record without a slot":    {held: prepare.Device{Device: "held", GPU: "GPU-a"}, now: devicemodel.Device{GPUUUID: "GPU-b"}},
		"not partitioned yet":        {held: part, now: partition(0, "")},
		"partitioned beside it":      {held: part, now: partition(4, "MIG-x")},
		"partitioned before it":      {held: prepare.Device{Device: "held", GPU: "GPU-a", Placement: &prepare.Placement{Start: 4, Size: 4}}, now: partition(2, "MIG-x")},
		"another GPU is partitioned": {held: whole, now: devicemodel.Device{GPUUUID: "GPU-b", PCIBusID: "2", MIGDevice: "MIG-x"}},
		"partitioned across it":      {held: part, now: partition(2, "MIG-x"), gone: true},
		"no longer whole":            {held: whole, now: partition(4, "MIG-x"), gone: true},
	} {
		test.now.API.Name = "other"
		node := inventory.Node{Changing: test.changing, Problem: test.problem, GPUs: []inventory.GPU{{UUID: test.now.GPUUUID}}}
		if got := replacementOf(test.held, node, &devicemodel.Model{Devices: []devicemodel.Device{test.now}}); (got == "other") != test.gone {
			t.Errorf("%s: the successor is %q", name, got)
		}
	}
}
