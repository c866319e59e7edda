package slicecodec

import (
	"maps"

	"google.golang.org/protobuf/encoding/protowire"
)

// mostKnown bounds a table. What names one GPU never comes again, and forgetting only costs a second copy.
const mostKnown = 4096

// table has decoded maps and their entries, by their bytes.
type table[K ~string, V any, P interface {
	*V
	message
}] struct {
	maps    map[string]map[K]V
	entries map[string]entry[K, V]
}

type entry[K, V any] struct {
	key   K
	value V
}

// decode returns a map with the entries of run, after those of before.
func (t *table[K, V, P]) decode(run []byte, before map[K]V) (map[K]V, error) {
	if known, found := t.maps[string(run)]; found && before == nil {
		return known, nil
	}
	if t.maps == nil || len(t.maps)+len(t.entries) >= mostKnown {
		t.maps = map[string]map[K]V{}
		t.entries = map[string]entry[K, V]{}
	}

	var entries []entry[K, V]
	err := values(run, func(_ protowire.Number, data []byte) error {
		e, err := t.entry(data)
		entries = append(entries, e)
		return err
	})
	if err != nil {
		return nil, err
	}

	decoded := make(map[K]V, len(entries))
	maps.Copy(decoded, before)
	for _, e := range entries {
		decoded[e.key] = e.value
	}
	if before == nil {
		t.maps[string(run)] = decoded
	}
	return decoded, nil
}

func (t *table[K, V, P]) entry(data []byte) (entry[K, V], error) {
	if known, found := t.entries[string(data)]; found {
		return known, nil
	}

	var e entry[K, V]
	err := values(data, func(field protowire.Number, value []byte) error {
		switch field {
		case entryKey:
			e.key = K(value)
		case entryValue:
			return P(&e.value).Unmarshal(value)
		}
		return nil
	})
	if err == nil {
		t.entries[string(data)] = e
	}
	return e, err
}
