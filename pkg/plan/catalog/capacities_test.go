package catalog_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// A claim gets a warning for each capacity that is not in the list, so the list must follow the device model.
func TestTheListOfCapacitiesHasThoseOfAllDevices(t *testing.T) {
	var replicas devicemodel.Policy
	replicas.Sharing.Replicas = 4

	published := sets.New[string]()
	for _, it := range catalog.Types() {
		node := catalog.Node(it)
		node.GPUs = node.GPUs[:1]
		for _, policy := range []devicemodel.Policy{{}, {Spread: true}, replicas} {
			for _, device := range devicemodel.Build(node, policy.ForDriver("gpu.apportion.dev")).DevicesOf(node.GPUs[0].UUID) {
				for name := range device.API.Capacity {
					published.Insert(string(name))
				}
			}
		}
	}

	if diff := cmp.Diff(sets.List(published), sets.List(sets.New(gpurequest.Capacities...))); diff != "" {
		t.Errorf("(-published +listed):\n%s", diff)
	}
}
