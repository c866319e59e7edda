//go:build linux && cgo

package gpunode

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/follow"
)

func TestWhichGPUsAreMissing(t *testing.T) {
	const uuid, address = "GPU-22222222-2222-2222-2222-222222222222", "0000:c3:00.0"
	good := inventory.GPU{UUID: "GPU-11111111-1111-1111-1111-111111111111", PCIBusID: "0000:1b:00.0"}
	other := inventory.GPU{UUID: uuid, PCIBusID: address, ProductName: "Tesla T4"}
	lent := inventory.GPU{UUID: uuid, PCIBusID: address, Lent: true}
	lost := map[string]health.Record{uuid: {GPU: uuid, PCIBusID: address, Known: &other, Causes: []health.Cause{{Name: "absent", Action: health.Lost}}}}

	gone := inventory.Node{GPUs: []inventory.GPU{good}}
	leftOut := inventory.Node{GPUs: gone.GPUs, LeftOut: []string{address}}
	onVFIO := inventory.Node{GPUs: gone.GPUs, PCI: []inventory.PCIDevice{{PCIBusID: address, OnVFIO: true}}}
	both := inventory.Node{GPUs: []inventory.GPU{good, other}}

	for name, test := range map[string]struct {
		node    inventory.Node
		records map[string]health.Record
		exclude string
		// want has the stage, the healthy GPUs, the reason, and how many GPUs are skipped.
		want string
	}{
		"left out":                        {node: leftOut, want: "Hardware 1 GPUNotOffered 1"},
		"left out, but not confirmed":     {node: inventory.Node{GPUs: gone.GPUs, Unlisted: []string{address}}, want: "Ready 1  0"},
		"left out and excluded":           {node: leftOut, exclude: address, want: "Ready 1  0"},
		"recorded and left out":           {node: leftOut, records: lost, want: "Hardware 1 GPUUnhealthy 1"},
		"recorded and gone":               {node: gone, records: lost, want: "Hardware 1 GPUUnhealthy 1"},
		"the only GPU is gone":            {records: lost, want: "Hardware 0 GPUUnhealthy 1"},
		"the only GPU is excluded":        {records: lost, exclude: uuid, want: "Hardware 0 NoGPUs 1"},
		"recorded, excluded by UUID":      {node: leftOut, records: lost, exclude: uuid, want: "Ready 1  1"},
		"recorded, excluded by address":   {node: gone, records: lost, exclude: address, want: "Ready 1  1"},
		"recorded, excluded by product":   {node: leftOut, records: lost, exclude: "*T4", want: "Ready 1  1"},
		"listed, healthy and excluded":    {node: both, exclude: uuid, want: "Ready 2  1"},
		"listed, lost and excluded":       {node: both, records: lost, exclude: uuid, want: "Ready 2  1"},
		"bound to VFIO":                   {node: onVFIO, records: lost, want: "Ready 1  1"},
		"lent to a virtual machine":       {node: inventory.Node{GPUs: []inventory.GPU{good, lent}, LeftOut: []string{address}}, want: "Ready 2  0"},
		"the NVIDIA driver is released":   {node: inventory.Node{GPUs: gone.GPUs, Changing: "released"}, records: lost, want: "Driver 1 DriverReleased 0"},
		"the NVIDIA driver is unreadable": {node: inventory.Node{Problem: "not loaded"}, records: lost, want: "Hardware 0 NoGPUs 0"},
	} {
		model := devicemodel.Build(test.node, devicemodel.Policy{Health: test.records, Exclude: strings.Fields(test.exclude)})
		s := Status(Facts{Node: test.node, Health: test.records, Model: model, OnBus: len(test.node.GPUs)})

		if got := fmt.Sprintf("%s %d %s %d", s.Stage, s.HealthyGPUs, s.BlockedBy, len(model.Skipped)); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
		if strings.HasPrefix(s.BlockedBy, "GPU") && !strings.Contains(s.Problem().Message, address) {
			t.Errorf("%s: the message does not name the GPU: %s", name, s.Problem().Message)
		}
	}
}

func TestAGPUOutOfServiceBlocksNothing(t *testing.T) {
	a := inventory.GPU{UUID: "GPU-11111111-1111-1111-1111-111111111111", PCIBusID: "0000:1b:00.0", Problem: "first fault"}
	b := inventory.GPU{UUID: "GPU-22222222-2222-2222-2222-222222222222", PCIBusID: "0000:c3:00.0", Problem: "next fault"}
	both := inventory.Node{GPUs: []inventory.GPU{a, b}}
	leftOut := inventory.Node{LeftOut: []string{a.PCIBusID, b.PCIBusID}}

	for name, test := range map[string]struct {
		node                           inventory.Node
		list, blockedBy, says, accepts string
	}{
		"a typo":               {both, "0, gpu-11111112, 0000:1c:00.0", "GPUUnhealthy", "first fault", ""},
		"two UUIDs in one":     {both, a.UUID + ":" + b.UUID, "GPUUnhealthy", "first fault", ""},
		"the next fault shows": {both, "gpu-11111111-mig-1g-10gb-0,1", "GPUUnhealthy", "next fault", "gpu-11111111-mig-1g-10gb-0"},
		"a semicolon":          {both, a.UUID + ";" + b.UUID, "", "", a.UUID + "," + b.UUID},
		"addresses":            {both, "00000000:1B:00.0 c3:00.0", "", "", "00000000:1B:00.0,c3:00.0"},
		"one of two left out":  {leftOut, b.PCIBusID, "GPUNotOffered", a.PCIBusID, b.PCIBusID},
		"all are left out":     {leftOut, "1b:00.0,c3:00.0", "NoGPUs", "out of service", "1b:00.0,c3:00.0"},
	} {
		view := follow.View{Node: test.node, Model: devicemodel.Build(test.node, devicemodel.Policy{}), OutOfService: devicemodel.SplitEntries(test.list)}
		s := Status(Facts{View: view, OnBus: 2})

		if s.BlockedBy != test.blockedBy || (s.Problem() != nil && !strings.Contains(s.Problem().Message, test.says)) {
			t.Errorf("%s: the problem is %v", name, s.Problem())
		}
		if driverFails := meta.IsStatusConditionFalse(s.Conditions, "Driver"); driverFails != (test.blockedBy == "GPUNotOffered") {
			t.Errorf("%s: the conditions are %v", name, s.Conditions)
		}
		if got := cmp.Or(meta.FindStatusCondition(s.Conditions, "OutOfService"), &metav1.Condition{}).Message; got != test.accepts {
			t.Errorf("%s: the entries in effect are %q, want %q", name, got, test.accepts)
		}
	}
}
