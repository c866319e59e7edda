// Package slicecodec decodes ResourceSlices from protobuf, so that equal attributes, capacities and
// counters are decoded once and share their memory. They make up most of a large cluster's objects.
//
// Equal bytes decode to equal values, so sharing changes nothing for a reader. The maps of decoded
// devices must not be modified.
package slicecodec

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	resourceapi "k8s.io/api/resource/v1"
)

// The numbers of fields in generated.proto of k8s.io/api/resource/v1, which never change. All other
// fields are left to the generated code.
const (
	listItems      = 2
	sliceSpec      = 2
	specDevices    = 6
	deviceAttrs    = 2
	deviceCapacity = 3
	deviceConsumes = 4
	counters       = 2
	entryKey       = 1
	entryValue     = 2
)

// Decoder remembers what it has decoded. Its zero value is ready. It is not safe for concurrent use.
type Decoder struct {
	attributes table[resourceapi.QualifiedName, resourceapi.DeviceAttribute, *resourceapi.DeviceAttribute]
	capacities table[resourceapi.QualifiedName, resourceapi.DeviceCapacity, *resourceapi.DeviceCapacity]
	counters   table[string, resourceapi.Counter, *resourceapi.Counter]
}

// List is the Unmarshal of a list.
func (d *Decoder) List(data []byte, into *resourceapi.ResourceSliceList) error {
	return each(data, into, listItems, &into.Items, d.Slice)
}

// Slice is the Unmarshal of a slice.
func (d *Decoder) Slice(data []byte, into *resourceapi.ResourceSlice) error {
	return runs(data, func(field protowire.Number, run []byte) error {
		if field != sliceSpec {
			return into.Unmarshal(run)
		}
		return values(run, func(_ protowire.Number, spec []byte) error {
			return each(spec, &into.Spec, specDevices, &into.Spec.Devices, d.device)
		})
	})
}

func (d *Decoder) device(data []byte, into *resourceapi.Device) error {
	return runs(data, func(field protowire.Number, run []byte) (err error) {
		// A map whose entries are not adjacent is valid too, but the API server never writes one.
		switch field {
		case deviceAttrs:
			into.Attributes, err = d.attributes.decode(run, into.Attributes)
		case deviceCapacity:
			into.Capacity, err = d.capacities.decode(run, into.Capacity)
		default:
			err = each(run, into, deviceConsumes, &into.ConsumesCounters, d.consumption)
		}
		return err
	})
}

func (d *Decoder) consumption(data []byte, into *resourceapi.DeviceCounterConsumption) error {
	return runs(data, func(field protowire.Number, run []byte) (err error) {
		if field != counters {
			return into.Unmarshal(run)
		}
		into.Counters, err = d.counters.decode(run, into.Counters)
		return err
	})
}

type message interface{ Unmarshal([]byte) error }

// each decodes the items of one repeated field with a function, and all other fields into their message.
func each[T any](data []byte, into message, repeated protowire.Number, items *[]T, decode func([]byte, *T) error) error {
	return runs(data, func(field protowire.Number, run []byte) error {
		if field != repeated {
			return into.Unmarshal(run)
		}

		count := 0
		if err := values(run, func(protowire.Number, []byte) error { count++; return nil }); err != nil {
			return err
		}
		*items = slices.Grow(*items, count)
		return values(run, func(_ protowire.Number, value []byte) error {
			*items = append(*items, *new(T))
			return decode(value, &(*items)[len(*items)-1])
		})
	})
}

// runs visits the adjacent occurrences of each field together, with their tags.
func runs(data []byte, visit func(field protowire.Number, run []byte) error) error {
	for len(data) > 0 {
		first, _, end := protowire.ConsumeField(data)
		if end < 0 {
			return protowire.ParseError(end)
		}
		for end < len(data) {
			field, _, length := protowire.ConsumeField(data[end:])
			if length < 0 || field != first {
				break
			}
			end += length
		}

		if err := visit(first, data[:end]); err != nil {
			return err
		}
		data = data[end:]
	}
	return nil
}

// values visits the contents of fields that are messages or strings.
func values(data []byte, visit func(field protowire.Number, value []byte) error) error {
	for len(data) > 0 {
		field, kind, tag := protowire.ConsumeTag(data)
		if tag < 0 {
			return protowire.ParseError(tag)
		}
		if kind != protowire.BytesType {
			return fmt.Errorf("field %d has the wire type %d, and not that of a message", field, kind)
		}
		value, length := protowire.ConsumeBytes(data[tag:])
		if length < 0 {
			return protowire.ParseError(length)
		}

		if err := visit(field, value); err != nil {
			return err
		}
		data = data[tag+length:]
	}
	return nil
}
