package userfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// Limits of a quantity. Parsing one takes time that grows with its digits and its exponent:
// "1e-2000000000" takes hours.
const (
	MaxQuantityLength   = 64
	MaxQuantityExponent = 99
)

// Checked prepares JSON for decoding into target. It returns the JSON as kubectl would send it: of
// two equal keys the last counts, and 2.0 is 2. It refuses, naming the field, a quantity that is
// malformed, negative or beyond the limits, a fraction of an extended resource, and a negative
// count. Only the type of target is used.
func Checked(raw []byte, target any) ([]byte, error) {
	var value any
	if err := utiljson.Unmarshal(raw, &value); err != nil {
		return nil, err
	}
	if fault := checkValue(value, reflect.TypeOf(target)); fault != nil {
		return nil, fmt.Errorf("%s: %w", strings.TrimPrefix(fault.path, "."), fault.err)
	}
	return json.Marshal(value)
}

// Explain words the errors of decoding JSON that come from quotes: YAML reads true, no and 80 as other
// things than text, and "80" as text. Other errors, and nil, stay as they are.
func Explain(err error) error {
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}
	switch zero := reflect.Zero(wrong.Type); {
	case zero.Kind() == reflect.String && (wrong.Value == "bool" || wrong.Value == "number"):
		return fmt.Errorf("%s has a %s where text is needed: put the value in quotes", wrong.Field, wrong.Value)
	case wrong.Value == "string" && (zero.CanInt() || zero.CanUint() || zero.CanFloat()):
		return fmt.Errorf("%s has text where a number is needed: write it like 2, without quotes or a unit", wrong.Field)
	}
	return err
}

// fault is a wrong value. Its path is built on the way up, so right values cost no text.
type fault struct {
	path string
	err  error
}

var (
	quantityType     = reflect.TypeFor[resource.Quantity]()
	resourceListType = reflect.TypeFor[corev1.ResourceList]()
)

// checkValue follows decoded JSON and a Go type side by side. Where they differ, decoding will say so.
func checkValue(value any, t reflect.Type) *fault {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == quantityType {
		if _, err := quantity(value); err != nil {
			return &fault{err: err}
		}
		return nil
	}
	switch value := value.(type) {
	case string:
		if t.Kind() == reflect.Map {
			return &fault{err: fmt.Errorf("%.100q is text where names and values are needed: put a space after each colon", value)}
		}
	case []any:
		for i := 0; i < len(value) && t.Kind() == reflect.Slice; i++ {
			if f := checkValue(value[i], t.Elem()); f != nil {
				return &fault{fmt.Sprintf("[%d]%s", i, f.path), f.err}
			}
		}
	case map[string]any:
		var first *fault
		for key, entry := range value {
			if f := checkEntry(key, entry, t); f != nil {
				f.path = fmt.Sprintf(".%.100s%s", key, f.path)
				if first == nil || f.path < first.path {
					first = f
				}
			}
		}
		return first
	}
	return nil
}

// counts are the names of integer fields that are never negative.
var counts = map[string]bool{"count": true, "replicas": true, "parallelism": true, "completions": true}

// checkEntry checks one key of a map or struct of type t.
func checkEntry(key string, value any, t reflect.Type) *fault {
	switch {
	case t == resourceListType && strings.Contains(key, ":"):
		return &fault{err: errors.New("this is read as one name: put a space after its colon")}
	case t == resourceListType:
		q, err := quantity(value)
		if whole := q.DeepCopy(); err == nil && isCounted(key) && !whole.RoundUp(0) {
			err = fmt.Errorf("%v is a fraction: specify a whole number; request part of a GPU in whole Gi or Mi, as in apportion.dev/gpu-memory: 7500Mi", value)
		}
		if err != nil {
			return &fault{err: err}
		}
	case t.Kind() == reflect.Map:
		return checkValue(value, t.Elem())
	case t.Kind() == reflect.Struct:
		field := fieldType(t, key)
		if field == nil {
			return nil
		}
		if n, isInteger := value.(int64); isInteger && n < 0 && counts[key] {
			return &fault{err: fmt.Errorf("%d is negative: specify 0 or more", n)}
		}
		return checkValue(value, field)
	}
	return nil
}

// isCounted says whether a resource comes in whole numbers: pods, and extended resources.
func isCounted(name string) bool {
	return name == string(corev1.ResourcePods) || strings.Contains(name, "/")
}

var exponent = regexp.MustCompile(`[eE][+-]?([0-9]+)$`)

// quantity parses a value of decoded JSON, unless that would take long.
func quantity(value any) (q resource.Quantity, err error) {
	if value == nil {
		return q, nil
	}
	text := strings.TrimSpace(fmt.Sprint(value))
	if len(text) > MaxQuantityLength {
		return q, fmt.Errorf("%.20q... has %d characters: a quantity has at most %d", text, len(text), MaxQuantityLength)
	}
	if match := exponent.FindStringSubmatch(text); match != nil {
		if n, err := strconv.Atoi(match[1]); err != nil || n > MaxQuantityExponent {
			return q, fmt.Errorf("%q has a huge exponent: specify one from -%[2]d to %[2]d", text, MaxQuantityExponent)
		}
	}
	q, err = resource.ParseQuantity(text)
	switch {
	case err != nil:
		return q, fmt.Errorf("%q is not a quantity: write it like 2, 0.5, 500m or 16Gi", text)
	case q.Sign() < 0:
		return q, errors.New(text + " is negative: specify 0 or more")
	case q.CmpInt64(math.MaxInt64) > 0:
		return q, fmt.Errorf("%s is too large: a quantity is at most %d", text, int64(math.MaxInt64))
	}
	return q, nil
}

// structFields maps a struct type to the types of its fields, by their names in JSON.
var structFields sync.Map

// fieldType is the type of the field that a key sets, or nil. Some decoders ignore case.
func fieldType(t reflect.Type, key string) reflect.Type {
	cached, found := structFields.Load(t)
	if !found {
		fields := map[string]reflect.Type{}
		addFields(fields, t)
		cached, _ = structFields.LoadOrStore(t, fields)
	}
	fields, _ := cached.(map[string]reflect.Type)
	if field := fields[key]; field != nil {
		return field
	}
	for name, field := range fields {
		if strings.EqualFold(name, key) {
			return field
		}
	}
	return nil
}

func addFields(fields map[string]reflect.Type, t reflect.Type) {
	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		inner := field.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		switch {
		case name != "":
			fields[name] = field.Type
		case field.Anonymous && inner.Kind() == reflect.Struct:
			addFields(fields, inner)
		case field.IsExported():
			fields[field.Name] = field.Type
		}
	}
}
