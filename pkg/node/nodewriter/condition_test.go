package nodewriter

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/current"
)

func TestOnlyAKnownGPUThatIsNotExcludedGetsTheNodeReplaced(t *testing.T) {
	const uuid, address = "GPU-22222222-2222-2222-2222-222222222222", "0000:c3:00.0"
	lost := map[string]health.Record{uuid: {GPU: uuid, PCIBusID: address, Causes: []health.Cause{{Name: "absent", Action: health.Lost}}}}
	listed := inventory.Node{GPUs: []inventory.GPU{{UUID: uuid, PCIBusID: address}}}
	leftOut := inventory.Node{LeftOut: []string{address}}

	for name, test := range map[string]struct {
		node         inventory.Node
		records      map[string]health.Record
		exclude      string
		outOfService []string
		want         corev1.ConditionStatus
	}{
		"never listed":                  {node: leftOut, want: "True"},
		"left out":                      {node: leftOut, records: lost, want: "False"},
		"another GPU is excluded":       {node: leftOut, records: lost, exclude: "0000:1b:00.0", want: "False"},
		"left out, excluded by UUID":    {node: leftOut, records: lost, exclude: uuid, want: "True"},
		"left out, excluded by address": {node: leftOut, records: lost, exclude: address, want: "True"},
		"listed, excluded by UUID":      {node: listed, records: lost, exclude: uuid, want: "True"},
		"listed, excluded by address":   {node: listed, records: lost, exclude: address, want: "True"},
		"excluded, without a driver":    {node: inventory.Node{Problem: "not loaded"}, records: lost, exclude: uuid, want: "Unknown"},
		"missing, and out of service":   {node: leftOut, records: lost, outOfService: []string{"gpu-22222222"}, want: "True"},
		"out of service by address":     {node: leftOut, records: lost, outOfService: []string{address}, want: "True"},
		"another is out of service":     {node: listed, records: lost, outOfService: []string{"gpu-22222223"}, want: "False"},
		"bound to VFIO":                 {node: inventory.Node{PCI: []inventory.PCIDevice{{PCIBusID: address, OnVFIO: true}}}, records: lost, want: "True"},
	} {
		model := devicemodel.Build(test.node, devicemodel.Policy{Health: test.records, Exclude: strings.Fields(test.exclude)})
		got := conditionOf(&current.Version{Node: test.node, Health: test.records, Model: model}, test.outOfService)
		if got.Status != test.want {
			t.Errorf("%s: the condition is %s (%s), want %s", name, got.Status, got.Message, test.want)
		}
	}
}
