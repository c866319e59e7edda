// Package fastequal adds typed comparisons for the attributes, capacities and counters of devices to
// [equality.Semantic]. The results stay the same. The DRA library compares all of a node's devices at
// each change, and comparing these maps by reflection takes most of the CPU time of a pod's life.
//
// The library copies equality.Semantic when it is initialized, so this package must be initialized first.
// It is, because Go initializes packages in the order of their import paths, as far as their imports allow.
// So this package must import nothing that the library does not. In another order, the library is only
// slower, and a test of the kubelet plugin fails.
package fastequal

import (
	"maps"
	"reflect"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"
)

func init() {
	registerMap[resourceapi.QualifiedName](sameAttribute)
	registerMap[resourceapi.QualifiedName](sameCapacity)
	registerMap[string](sameCounter)
}

// registerMap does what AddFunc does, but the compiler checks the signature, so it cannot fail.
func registerMap[K comparable, V any](same func(a, b V) bool) {
	sameMap := func(a, b map[K]V) bool { return maps.EqualFunc(a, b, same) }
	equality.Semantic.Equalities[reflect.TypeFor[map[K]V]()] = reflect.ValueOf(sameMap)
}

func sameAttribute(a, b resourceapi.DeviceAttribute) bool {
	return ptr.Equal(a.IntValue, b.IntValue) && slices.Equal(a.IntValues, b.IntValues) &&
		ptr.Equal(a.BoolValue, b.BoolValue) && slices.Equal(a.BoolValues, b.BoolValues) &&
		ptr.Equal(a.StringValue, b.StringValue) && slices.Equal(a.StringValues, b.StringValues) &&
		ptr.Equal(a.VersionValue, b.VersionValue) && slices.Equal(a.VersionValues, b.VersionValues)
}

func sameCounter(a, b resourceapi.Counter) bool { return a.Value.Equal(b.Value) }

func sameCapacity(a, b resourceapi.DeviceCapacity) bool {
	return a.Value.Equal(b.Value) && sameOptional(a.RequestPolicy, b.RequestPolicy, samePolicy)
}

func samePolicy(a, b resourceapi.CapacityRequestPolicy) bool {
	return sameOptional(a.Default, b.Default, resource.Quantity.Equal) &&
		sameOptional(a.ValidRange, b.ValidRange, sameRange) &&
		slices.EqualFunc(a.ValidValues, b.ValidValues, resource.Quantity.Equal)
}

func sameRange(a, b resourceapi.CapacityRequestPolicyRange) bool {
	return sameOptional(a.Min, b.Min, resource.Quantity.Equal) &&
		sameOptional(a.Max, b.Max, resource.Quantity.Equal) &&
		sameOptional(a.Step, b.Step, resource.Quantity.Equal)
}

func sameOptional[T any](a, b *T, same func(a, b T) bool) bool {
	if a == nil || b == nil {
		return a == b
	}
	return same(*a, *b)
}
