package busynodes

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/allocator/gate"
	"apportion.dev/apportion/pkg/plan/catalog"
)

// The provisioner and a node may differ in the order while a change is rolled out. With whole GPUs
// first, a full node has slices without devices.
func TestANodeIsReadyInEitherOrder(t *testing.T) {
	inventory, err := Inventory()
	if err != nil {
		t.Fatal(err)
	}
	instanceType, err := catalog.Lookup(InstanceType)
	if err != nil {
		t.Fatal(err)
	}
	node := &corev1.Node{Name: "node"}
	for _, promisedFirst := range []bool{false, true} {
		templates, err := catalog.Templates(instanceType, catalog.Policy{Devices: devicemodel.Policy{WholeGPUsFirst: promisedFirst}})
		if err != nil {
			t.Fatal(err)
		}
		for _, publishedFirst := range []bool{false, true} {
			way := Way{Policy: devicemodel.Policy{WholeGPUsFirst: publishedFirst}}
			for _, full := range []bool{false, true} {
				published := way.Objects(node.Name, way.Slices(inventory, slices.Repeat([]Use{{Whole: full}}, GPUs)))
				if ready, waiting := gate.Ready(node, templates, published, nil); !ready {
					t.Errorf("whole GPUs first: promised %t, published %t; full %t: waits for %v", promisedFirst, publishedFirst, full, waiting)
				}
				if ready, _ := gate.Ready(node, templates, published[:2], nil); ready {
					t.Errorf("whole GPUs first: promised %t, published %t; full %t: ready with 2 of 5 slices", promisedFirst, publishedFirst, full)
				}
			}
		}
	}
}
