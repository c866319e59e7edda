package nvmlcalls

import (
	"reflect"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// fill changes a zero value, as far as that is possible.
func fill(value reflect.Value) {
	switch {
	case !value.CanSet():
	case value.CanInt():
		value.SetInt(1)
	case value.CanUint():
		value.SetUint(1)
	case value.Kind() == reflect.Bool:
		value.SetBool(true)
	case value.Kind() == reflect.String:
		value.SetString("a")
	case value.Kind() == reflect.Slice:
		value.Set(reflect.MakeSlice(value.Type(), 1, 1))
	case value.Kind() == reflect.Array:
		fill(value.Index(0))
	case value.Kind() == reflect.Struct:
		for _, field := range value.Fields() {
			fill(field)
		}
	}
}

func TestEveryReadReturnsWhatNVMLHasReturned(t *testing.T) {
	system := &mock.Interface{}
	lib := Track(inventory.OpenLibrary("", "")).wrap(system).(library)
	gpu := &mock.Device{}
	instance := &mock.GpuInstance{}

	wantSameValues[nvml.Interface](t, "SystemGet", system, lib)
	wantSameValues[nvml.Device](t, "Get", gpu, lib.wrapDevice(gpu))
	wantSameValues[nvml.Device](t, "GpmQuery", gpu, lib.wrapDevice(gpu))
	wantSameValues[nvml.GpuInstance](t, "Get", instance, lib.wrapGpuInstance(instance))
}

func wantSameValues[T any](t *testing.T, prefix string, mocked, wrapped T) {
	for method := range reflect.TypeFor[T]().Methods() {
		if !strings.HasPrefix(method.Name, prefix) {
			continue
		}

		var arguments, want []reflect.Value
		for in := range method.Type.Ins() {
			arguments = append(arguments, reflect.Zero(in))
			if in.Kind() == reflect.Pointer {
				arguments[len(arguments)-1] = reflect.New(in.Elem())
			}
		}
		for out := range method.Type.Outs() {
			want = append(want, reflect.New(out).Elem())
			fill(want[len(want)-1])
		}
		reflect.ValueOf(mocked).Elem().FieldByName(method.Name + "Func").Set(reflect.MakeFunc(method.Type, func([]reflect.Value) []reflect.Value { return want }))

		for i, got := range reflect.ValueOf(wrapped).MethodByName(method.Name).Call(arguments) {
			if !reflect.DeepEqual(got.Interface(), want[i].Interface()) {
				t.Errorf("%s returns %v, want %v", method.Name, got, want[i])
			}
		}
	}
}

func TestAFailedInitIsRepeated(t *testing.T) {
	system := &mock.Interface{InitFunc: func() nvml.Return { return nvml.ERROR_DRIVER_NOT_LOADED }}
	lib := Track(inventory.OpenLibrary("", "")).wrap(system)
	for attempt := range 2 {
		if ret := lib.Init(); ret != nvml.ERROR_DRIVER_NOT_LOADED {
			t.Errorf("attempt %d returns %v", attempt, ret)
		}
	}
}

// A read that hangs outlives its caller, who may then change the argument.
func TestAReadGetsACopyOfItsProfile(t *testing.T) {
	lib := Track(inventory.OpenLibrary("", "")).wrap(&mock.Interface{}).(library)
	gpu := &mock.Device{}
	instance := &mock.GpuInstance{}

	wantCopies[nvml.Device](t, &nvml.GpuInstanceProfileInfo{Id: 9}, gpu, lib.wrapDevice(gpu),
		"GetGpuInstances", "GetGpuInstancePossiblePlacements", "GetGpuInstanceRemainingCapacity")
	wantCopies[nvml.GpuInstance](t, &nvml.ComputeInstanceProfileInfo{Id: 2}, instance, lib.wrapGpuInstance(instance),
		"GetComputeInstances", "GetComputeInstancePossiblePlacements", "GetComputeInstanceRemainingCapacity")
}

func wantCopies[T any, P comparable](t *testing.T, profile *P, mocked, wrapped T, methods ...string) {
	for _, name := range methods {
		var got *P
		answer := reflect.ValueOf(mocked).Elem().FieldByName(name + "Func")
		answer.Set(reflect.MakeFunc(answer.Type(), func(arguments []reflect.Value) []reflect.Value {
			got = arguments[0].Interface().(*P)
			return []reflect.Value{reflect.Zero(answer.Type().Out(0)), reflect.ValueOf(nvml.SUCCESS)}
		}))

		reflect.ValueOf(wrapped).MethodByName(name).Call([]reflect.Value{reflect.ValueOf(profile)})
		if got == nil || got == profile || *got != *profile {
			t.Errorf("%s passes on %+v at %[2]p, want a copy of %+v at %[3]p", name, got, profile)
		}
	}
}

func TestTheDriverGetsASpareFieldValue(t *testing.T) {
	var room []nvml.FieldValue
	gpu := &mock.Device{GetFieldValuesFunc: func(values []nvml.FieldValue) nvml.Return {
		room = values[len(values):cap(values)]
		return nvml.SUCCESS
	}}

	ret := Track(inventory.OpenLibrary("", "")).wrap(&mock.Interface{}).(library).wrapDevice(gpu).GetFieldValues(make([]nvml.FieldValue, 3))
	if ret != nvml.SUCCESS || len(room) == 0 || room[0].NvmlReturn == uint32(nvml.SUCCESS) {
		t.Errorf("got %v, and after the values comes %+v", ret, room)
	}
}
