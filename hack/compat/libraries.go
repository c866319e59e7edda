package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const manualPage = "docs/compatibility.md"

// libraryCell matches the first cell of a table's row, and quoted a package in it.
var (
	libraryCell = regexp.MustCompile(`(?m)^\|([^|]*)\|`)
	quoted      = regexp.MustCompile("`([^`]+)`")
)

// checkListed fails unless the manual's table of Go libraries has each of the packages. Once
// released, a public package is kept for ever.
func checkListed(manual string, packages []string) error {
	_, section, _ := strings.Cut(manual, "\n## Go libraries\n")
	section, _, _ = strings.Cut(section, "\n## ")
	unlisted := slices.Clone(packages)
	for _, cell := range libraryCell.FindAllStringSubmatch(section, -1) {
		for _, name := range quoted.FindAllStringSubmatch(cell[1], -1) {
			tree, isTree := strings.CutSuffix(name[1], "...")
			unlisted = slices.DeleteFunc(unlisted, func(path string) bool { return path == name[1] || isTree && strings.HasPrefix(path+"/", tree) })
		}
	}
	if len(unlisted) > 0 {
		return fmt.Errorf("these new packages are public; move them below an internal directory, or list them as Go libraries in %s:\n  %s", manualPage, strings.Join(unlisted, "\n  "))
	}
	return nil
}
