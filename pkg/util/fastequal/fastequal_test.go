package fastequal

import (
	"reflect"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/dump"
)

// variants returns the zero value of a type, and values that differ from it in one field each. They
// include empty maps and lists, and one quantity in several formats.
func variants(t *testing.T, of reflect.Type) []reflect.Value {
	var all []reflect.Value
	add := func() reflect.Value {
		all = append(all, reflect.New(of).Elem())
		return all[len(all)-1]
	}
	add()

	switch kind := of.Kind(); {
	case of == reflect.TypeFor[resource.Quantity]():
		for _, text := range []string{"0", "1Ki", "1024", "1.024e3", "1024.000000001", "1k"} {
			add().Set(reflect.ValueOf(resource.MustParse(text)))
		}
	case kind == reflect.Bool:
		add().SetBool(true)
	case kind == reflect.Int64:
		add().SetInt(1)
	case kind == reflect.String:
		add().SetString("a")
	case kind == reflect.Struct:
		for i := range of.NumField() {
			for _, field := range variants(t, of.Field(i).Type) {
				add().Field(i).Set(field)
			}
		}
	case kind == reflect.Pointer:
		for _, element := range variants(t, of.Elem()) {
			add().Set(element.Addr())
		}
	case kind == reflect.Slice:
		add().Set(reflect.MakeSlice(of, 0, 0))
		for _, element := range variants(t, of.Elem()) {
			add().Set(reflect.Append(reflect.Zero(of), element))
		}
	case kind == reflect.Map:
		add().Set(reflect.MakeMap(of))
		for _, key := range variants(t, of.Key()) {
			for _, element := range variants(t, of.Elem()) {
				one := reflect.MakeMap(of)
				one.SetMapIndex(key, element)
				add().Set(one)
			}
		}
	default:
		t.Fatalf("there are no variants of %s: add a case for its kind", of)
	}
	return all
}

// A field that Kubernetes adds fails this test until it is compared.
func TestResultsAreThoseOfReflection(t *testing.T) {
	for _, of := range []reflect.Type{
		reflect.TypeOf(resourceapi.Device{}.Attributes),
		reflect.TypeOf(resourceapi.Device{}.Capacity),
		reflect.TypeOf(resourceapi.CounterSet{}.Counters),
	} {
		t.Run(of.Elem().Name(), func(t *testing.T) {
			reflective := equality.Semantic.Copy()
			delete(reflective.Equalities, of)
			if len(reflective.Equalities) == len(equality.Semantic.Equalities) {
				t.Fatal("no comparison is registered")
			}

			// The two sides share no pointers.
			left := variants(t, of)
			right := variants(t, of)
			for _, a := range left {
				for _, b := range right {
					got := equality.Semantic.DeepEqual(a.Interface(), b.Interface())
					if got != reflective.DeepEqual(a.Interface(), b.Interface()) {
						t.Fatalf("equal is %t, unlike by reflection, for\n%s%s", got, dump.Pretty(a.Interface()), dump.Pretty(b.Interface()))
					}
				}
			}
		})
	}
}
