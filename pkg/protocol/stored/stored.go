// Package stored checks the format version of files that outlive a process. It does no I/O.
//
// A file without a version has the first one. Adding a field that older programs may ignore
// keeps the version; only a change that they would misread raises it.
package stored

import (
	"encoding/json"
	"fmt"
)

// First is the version of a file that states none.
const First = 1

// Header is embedded in the top-level object of a JSON file.
type Header struct {
	Version int `json:"version"`
}

// Check returns an error unless a program that knows the versions up to newest can read version.
func Check(version, newest int) error {
	switch {
	case version < First:
		return fmt.Errorf("format version %d is invalid", version)
	case version > newest:
		return fmt.Errorf("format version %d was written by a newer release; this release reads versions up to %d", version, newest)
	}
	return nil
}

// Unmarshal decodes a JSON file into v, which it leaves unchanged if [Check] refuses the file's
// version.
func Unmarshal[T any](data []byte, newest int, v *T) error {
	header := Header{Version: First}
	if err := json.Unmarshal(data, &header); err != nil {
		return err
	}
	if err := Check(header.Version, newest); err != nil {
		return err
	}
	return json.Unmarshal(data, v)
}
