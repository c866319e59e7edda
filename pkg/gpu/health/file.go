package health

import (
	"encoding/json"
	"strings"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/protocol/stored"
)

// fileVersion is the format version of a stored record.
const fileVersion = stored.First

type file struct {
	stored.Header
	Record
	Facts *inventory.GPU `json:"facts,omitempty"`
}

// Encode returns a record as it is stored.
func Encode(r Record) ([]byte, error) {
	return json.MarshalIndent(file{stored.Header{Version: fileVersion}, r, r.Known}, "", "  ")
}

// Decode reads a record that this or an earlier release stored. It refuses a newer format.
func Decode(data []byte) (Record, error) {
	var f file
	if err := stored.Unmarshal(data, fileVersion, &f); err != nil {
		return Record{}, err
	}
	f.Known = f.Facts
	if f.Version == 0 {
		// Releases that wrote no version recorded an unloaded driver only in these words.
		for i := range f.Causes {
			c := &f.Causes[i]
			c.Unloaded = c.Unloaded || c.Name == causeDriver && strings.Contains(c.Reason, "not loaded")
		}
	}
	return f.Record, nil
}
