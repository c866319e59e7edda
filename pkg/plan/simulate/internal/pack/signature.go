package pack

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"math"
	"slices"

	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/deviceset"
)

// signature is equal for targets that have the same and hold the same. A pod that fits on two of them
// leaves the same on both, so best fit tries only one.
type signature [16]byte

func signatureOf(description []byte) (l signature) {
	hash := fnv.New128a()
	hash.Write(description)
	hash.Sum(l[:0])
	return l
}

// signatureOfNode is for a node on which the plan has placed nothing.
func signatureOfNode(t *Target) signature {
	text := appendAmounts(appendAmounts(nil, t.Node.Status.Allocatable), t.Load.Requests)
	holdings := t.Devices.Hold(t.Held)
	for _, u := range t.Devices.Units {
		text = appendAmounts(fmt.Appendf(text, "%q%d", deviceset.KindOf(u.Driver, u.Whole()), len(u.Devices)), capacitiesOf(u))
		for i, device := range u.Devices {
			if consumed, held := holdings[u][u.IDs[i]]; held || len(device.Taints) > 0 {
				text = appendAmounts(fmt.Appendf(text, "%d %t %d", i, held, len(device.Taints)), consumed)
			}
		}
	}
	return signatureOf(text)
}

func capacitiesOf(u *deviceset.Unit) map[string]resource.Quantity {
	all := map[string]resource.Quantity{}
	for name, capacity := range u.Whole().Capacity {
		all[string(name)] = capacity.Value
	}
	return all
}

func appendAmounts[K ~string](text []byte, amounts map[K]resource.Quantity) []byte {
	for _, name := range slices.Sorted(maps.Keys(amounts)) {
		text = binary.AppendUvarint(append(text, name...), math.Float64bits(new(amounts[name]).AsApproximateFloat64()))
	}
	return append(text, ';')
}

// signatureAfter is for a target that has just got a pod.
func signatureAfter(t *Target, a *Attempt) signature {
	text := appendAmounts(slices.Clone(t.signature[:]), a.requests)
	text = binary.AppendUvarint(text, uint64(a.class.family.Number))
	text = binary.AppendUvarint(text, uint64(len(t.pods[len(t.pods)-1].claims)))
	text = binary.AppendUvarint(text, math.Float64bits(t.budget))
	for _, o := range t.Options {
		text = binary.AppendUvarint(text, uint64(o.Index))
	}
	return signatureOf(text)
}

func (x *targetIndex) setSignature(t *Target, to signature) {
	if old := x.alike[t.signature]; old != nil {
		old.Remove(t.position)
		if old.Len() == 0 {
			delete(x.alike, t.signature)
		}
	}
	t.signature = to
	entry(x.alike, to).Add(t.position)
}

// leftOnNode is what a node has left before the plan.
func leftOnNode(t *Target) slack {
	left := slack{units: t.Devices.Left(t.Devices.Hold(t.Held)), resources: 1}
	for name, total := range t.Node.Status.Allocatable {
		left.resources = min(left.resources, 1-deviceset.Ratio(t.Load.Requests[name], total))
	}
	return left
}
