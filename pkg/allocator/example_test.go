package allocator_test

import (
	"context"
	"fmt"
	"log"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/allocator"
	"apportion.dev/apportion/pkg/allocator/gate"
	"apportion.dev/apportion/pkg/catalog"
	"apportion.dev/apportion/pkg/devicemodel"
)

// This program compiles and prints the same at commit b1efb4c. Do not adapt it to later changes.
func Example() {
	policy := catalog.Policy{Devices: devicemodel.Policy{
		NoPartitions: true, NoShares: true,
		Held: []devicemodel.HeldPartition{{GPU: "GPU-of-another-node", Profile: "1g.10gb"}},
	}}
	target := allocator.Target{ID: "new"}
	for _, name := range []string{"g4dn.xlarge", "g4dn.12xlarge"} {
		found, err := catalog.Find(catalog.Types(), name)
		if err != nil {
			log.Fatal(err)
		}
		instanceType, err := found.Allocator([]string{"zone-a"}, 1, policy)
		if err != nil {
			log.Fatal(err)
		}
		target.InstanceTypes = append(target.InstanceTypes, instanceType)
		fmt.Println(name, "has", len(catalog.Node(found).GPUs), found.Product.Name)
	}
	a, err := allocator.New(allocator.Options{
		Classes: []*resourceapi.DeviceClass{{ObjectMeta: metav1.ObjectMeta{Name: "gpu"}}},
		Policy:  allocator.Predict, Cache: allocator.NewCache(), Allocated: allocator.Allocated(nil, nil),
	})
	if err != nil {
		log.Fatal(err)
	}
	claim := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "train"}}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: "gpus", Exactly: &resourceapi.ExactDeviceRequest{
		DeviceClassName: "gpu", AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: 3,
	}}}
	result, err := a.Allocate(context.Background(), target, []*resourceapi.ResourceClaim{claim})
	if err == nil {
		err = a.Commit(result)
	}
	if err != nil {
		log.Fatal(err)
	}
	var loop interface {
		Alternatives(target string) []allocator.Alternative
	} = a
	for _, alternative := range loop.Alternatives("new") {
		fmt.Println("may become", alternative.InstanceType, "with", len(a.Unused("new", alternative.InstanceType)), "unused")
	}
	name := types.NamespacedName{Namespace: "default", Name: "train"}
	fmt.Println(a.PlacedOn(name))
	a.Forget("new")
	_, placed := a.PlacedOn(name)
	ready, waiting := gate.Ready(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "node"}}, target.InstanceTypes[1].Templates, nil, nil)
	fmt.Println("placed:", placed, "ready:", ready, "waiting for:", waiting[0].Driver)
	// Output:
	// g4dn.xlarge has 1 t4
	// g4dn.12xlarge has 4 t4
	// may become g4dn.12xlarge with 1 unused
	// new true
	// placed: false ready: false waiting for: gpu.apportion.dev
}
