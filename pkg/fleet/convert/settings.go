package convert

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// settings is an object from which each setting is taken as it is converted.
type settings map[string]any

// find returns the object that has the last key of a dotted path, and that key.
func (s settings) find(path string) (settings, string) {
	key, rest, nested := strings.Cut(path, ".")
	if !nested {
		return s, key
	}
	inner, _ := s[key].(map[string]any)
	return settings(inner).find(rest)
}

// get returns the value at a dotted path, if it is of the type.
func get[T any](from settings, path string) (value T, ok bool) {
	object, key := from.find(path)
	value, ok = object[key].(T)
	return value, ok
}

// take is get, and removes the value.
func take[T any](from settings, path string) (value T, ok bool) {
	if value, ok = get[T](from, path); ok {
		object, key := from.find(path)
		delete(object, key)
	}
	return value, ok
}

// takeList is take for a list of objects.
func takeList(from settings, path string) []settings {
	list, _ := take[[]any](from, path)
	objects := make([]settings, len(list))
	for i, item := range list {
		objects[i], _ = item.(map[string]any)
	}
	return objects
}

// takeInto removes the value at a path, if there is one, and decodes it into a typed value.
func takeInto(from settings, path string, into any) error {
	value, ok := take[any](from, path)
	if !ok {
		return nil
	}
	if err := decode(value, into); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func decode(value, into any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// hasAny says whether there is a value at one of the paths.
func (s settings) hasAny(paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		_, ok := get[any](s, path)
		return ok
	})
}

// rest returns the sorted paths of what has not been taken, down to a depth.
func (s settings) rest(depth int) []string {
	var paths []string
	for _, key := range slices.Sorted(maps.Keys(s)) {
		inner, nested := s[key].(map[string]any)
		below := settings(inner).rest(depth - 1)
		if nested && depth > 1 {
			for _, path := range below {
				paths = append(paths, key+"."+path)
			}
		} else if s[key] != nil && (!nested || len(below) > 0) {
			paths = append(paths, key)
		}
	}
	return paths
}

// notes are sentences for the administrator, each after the setting that it is about.
type notes []string

func (n *notes) add(where, format string, args ...any) {
	if note := where + ": " + fmt.Sprintf(format, args...); !slices.Contains(*n, note) {
		*n = append(*n, note)
	}
}

// addRest notes what has not been taken.
func (n *notes) addRest(where string, s settings, depth int) {
	if paths := s.rest(depth); len(paths) > 0 {
		n.add(where, "not converted: %s", strings.Join(paths, ", "))
	}
}
