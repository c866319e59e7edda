package gpumap_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/report"
	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/gpumap/top"
	"apportion.dev/apportion/pkg/plan/busynodes"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// withReplicas maps a node with one H100, of which each claim takes that many replicas.
func withReplicas(t *testing.T, sharing devicemodel.SharingPolicy, memoryKnown bool, claims ...int64) *gpumap.Node {
	t.Helper()
	node, err := busynodes.Inventory()
	if err != nil {
		t.Fatal(err)
	}
	if node.GPUs = node.GPUs[:1]; !memoryKnown {
		node.GPUs[0].MemoryBytes = nil
	}
	model := devicemodel.Build(node, devicemodel.Policy{Sharing: sharing})
	in := &simulate.Input{Nodes: []*corev1.Node{{}}}
	for _, slice := range report.Slices(driver, "n", model) {
		in.Slices = append(in.Slices, &slice)
	}
	gpu, _ := model.GPU(node.GPUs[0].UUID)
	for i, shares := range claims {
		claim := &resourceapi.ResourceClaim{Namespace: "own", Name: fmt.Sprint("c", i), UID: types.UID(fmt.Sprint(i))}
		result := resourceapi.DeviceRequestAllocationResult{
			Driver: driver, Pool: "n", Device: gpu.API.Name, ShareID: &claim.UID, ConsumedCapacity: map[resourceapi.QualifiedName]resource.Quantity{},
		}
		for name, capacity := range gpu.API.Capacity {
			result.ConsumedCapacity[name] = *capacity.RequestPolicy.Default
		}
		result.ConsumedCapacity["shares"] = *resource.NewQuantity(shares, resource.DecimalSI)
		claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{result}}}
		in.Claims = append(in.Claims, claim)
	}
	return gpumap.NodeOf(driver, "n", in, fleet.GPUNodeStatus{})
}

func TestAReplicaIsOneOfN(t *testing.T) {
	for name, test := range map[string]struct {
		strategy    devicemodel.SharingStrategy
		memoryKnown bool
		memory      string
	}{
		"time-slicing": {devicemodel.StrategyTimeSlicing, true, ""},
		"MPS":          {devicemodel.StrategyMPS, true, "20389Mi"}, // of 81559Mi
		"by count":     {devicemodel.StrategyTimeSlicing, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			sharing := devicemodel.SharingPolicy{Replicas: 4, Strategy: test.strategy}
			n := withReplicas(t, sharing, test.memoryKnown, 1, 2)
			g := n.GPUs[0]
			same(t, "partial {0.75 0.25 0 0 0} [] share{0 0.25} share{0.25 0.5}", outline(g))
			same(t, []string{"1 of 4", "2 of 4", test.memory}, []string{g.Holds[0].Replicas, g.Holds[1].Replicas, g.Holds[0].Memory})
			same(t, "full {1 0 0 0 0} [] gpu{0 1}", outline(withReplicas(t, sharing, test.memoryKnown, 4).GPUs[0]))

			var text strings.Builder
			if err := top.Print(&text, &gpumap.Map{Nodes: []*gpumap.Node{n}}, top.View{}); err != nil {
				t.Fatal(err)
			}
			for _, want := range []string{"##====..", "75%", "own/claim c0 (1 of 4), own/claim c1 (2 of 4)"} {
				if !strings.Contains(text.String(), want) {
					t.Errorf("top lacks %q:\n%s", want, &text)
				}
			}
		})
	}
}

func TestAGPUWithAllReplicasTakenIsFull(t *testing.T) {
	for _, strategy := range []devicemodel.SharingStrategy{devicemodel.StrategyTimeSlicing, devicemodel.StrategyMPS} {
		var claims []int64
		for replicas := 1; replicas <= 48; replicas++ {
			if claims = append(claims, 1); replicas == 1 {
				continue
			}
			sharing := devicemodel.SharingPolicy{Replicas: replicas, Strategy: strategy}
			if g := withReplicas(t, sharing, true, claims...).GPUs[0]; g.State != gpumap.Full || g.Parts != (gpumap.Parts{Used: 1}) {
				t.Errorf("with all %d replicas by %s it is %s %+v", replicas, strategy, g.State, g.Parts)
			}
			if g := withReplicas(t, sharing, true, claims[1:]...).GPUs[0]; g.State != gpumap.Partial {
				t.Errorf("with all but one of %d replicas by %s it is %s", replicas, strategy, g.State)
			}
		}
	}
}
