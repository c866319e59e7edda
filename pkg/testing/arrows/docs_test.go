package arrows

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// TestTheArchitectureNamesFilesThatExist checks docs/development/architecture.md against the tree.
func TestTheArchitectureNamesFilesThatExist(t *testing.T) {
	const root = "../../.."
	text, err := os.ReadFile(filepath.Join(root, "docs", "development", "architecture.md"))
	if err != nil {
		t.Fatal(err)
	}

	named := regexp.MustCompile("`((?:pkg|cmd|api)/[a-zA-Z0-9_./-]+\\.go)`").FindAllStringSubmatch(string(text), -1)
	if len(named) == 0 {
		t.Fatal("docs/development/architecture.md names no file")
	}
	for _, match := range named {
		if _, err := os.Stat(filepath.Join(root, match[1])); err != nil {
			t.Error(err)
		}
	}
}
