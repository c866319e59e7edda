package userfile

import (
	"path/filepath"
	"slices"
)

// IsManifest says whether kubectl reads a file of this name when it is given its directory.
func IsManifest(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(name))
}
