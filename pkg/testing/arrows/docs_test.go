package arrows

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestTheWalksNameFilesThatExist checks docs/development/architecture.md against the tree.
func TestTheWalksNameFilesThatExist(t *testing.T) {
	const root = "../../.."
	text, err := os.ReadFile(filepath.Join(root, "docs", "development", "architecture.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, walks, found := strings.Cut(string(text), "## Main code paths")
	if !found {
		t.Fatal("docs/development/architecture.md has no walks")
	}
	sections := strings.Split(walks, "\n### ")[1:]
	if len(sections) != 7 {
		t.Errorf("docs/development/architecture.md has %d walks, want 7", len(sections))
	}
	files := regexp.MustCompile("`((?:pkg|cmd|api)/[a-zA-Z0-9_./-]+\\.go)`")
	for _, section := range sections {
		title, _, _ := strings.Cut(section, "\n")
		named := files.FindAllStringSubmatch(section, -1)
		if len(named) < 5 {
			t.Errorf("the walk %q names %d files, want its steps' files", title, len(named))
		}
		for _, match := range named {
			if _, err := os.Stat(filepath.Join(root, match[1])); err != nil {
				t.Errorf("the walk %q: %v", title, err)
			}
		}
	}
}
