package main

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/internal/testing/releases"
)

func (a api) Import(path string) (*types.Package, error) { return a[path], nil }

// compile type-checks packages, given as path and declarations, each after those it imports.
func compile(t *testing.T, sources ...[2]string) api {
	t.Helper()
	compiled, files := api{}, token.NewFileSet()
	for _, source := range sources {
		file, err := parser.ParseFile(files, "p.go", "package p\n"+source[1], 0)
		if err != nil {
			t.Fatal(err)
		}
		config := types.Config{Importer: compiled}
		if compiled[source[0]], err = config.Check(source[0], files, []*ast.File{file}, nil); err != nil {
			t.Fatal(err)
		}
	}
	return compiled
}

func TestCompare(t *testing.T) {
	const forward = `import m "moved"; type T = m.T; func F(T) {}`
	old := compile(t, [2]string{"a", "type T struct{ A, B int }; func F(T) {}"})
	for _, test := range []struct {
		name    string
		sources [][2]string
		want    []string
	}{
		{"additions", [][2]string{{"a", "type T struct{ A, B, C int }; func F(T) {}; func G() {}"}}, nil},
		{"a function is removed", [][2]string{{"a", "type T struct{ A, B int }"}}, []string{"r: a: F: removed"}},
		{"the package is removed", nil, []string{"r: a: package removed"}},
		{"the package forwards", [][2]string{{"moved", "type T struct{ A, B int }"}, {"a", forward}}, nil},
		{"a field behind an alias is removed", [][2]string{{"moved", "type T struct{ A int }"}, {"a", forward}}, []string{"r: a: T.B: removed"}},
		{"a function takes another type of that name", [][2]string{{"moved", "type T struct{ A, B int }"}, {"a", `import m "moved"; type T struct{ A, B int }; func F(m.T) {}`}},
			[]string{"r: a: F: changed from func(T) to func(moved.T)"}},
	} {
		r := release{commit: "r"}
		if got := r.compare(old, compile(t, test.sources...)); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestSchemaAccepts(t *testing.T) {
	var s schema
	err := json.Unmarshal([]byte(`{"properties": {"a": {"properties": {
		"mode": {"type": "string", "enum": ["on", "off"]},
		"list": {"type": "array", "items": {"properties": {"n": {"type": ["integer", "null"]}}}}
	}}}}`), &s)
	if err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]bool{
		`a.mode string ="on"`: true, `a.list.[].n integer null`: true, `a object`: true,
		`a.mode string ="auto"`: false, `a.mode string`: false, `a.list.[].n string`: false, `a.gone`: false, `a.mode.[]`: false,
	} {
		words := strings.Fields(line)
		if got := s.accepts(words[0], words[1:]); got != want {
			t.Errorf("%s: got %v, want %v", line, got, want)
		}
	}
}

func TestFlagsIn(t *testing.T) {
	const help = `Example:
      --not-a-flag   in the text

Flags:
      --all[=true|false]     Everything.
      --color when[="auto"]  Optional.
  -o, --output format        One of: json,
                             --yaml is no flag.

Global Flags:
      --kube.config string   A file.
`
	want := []string{"--all", "--color", "--output=", "-o=", "--kube.config="}
	if got := flagsIn(help); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestANewPublicPackageMustBeListedAsALibrary(t *testing.T) {
	const manual = "# Compatibility\n\n## Go libraries\n\n| Package | Use |\n|---|---|\n| `api/...` | Types |\n| `pkg/a`, `pkg/b` | Unlike `pkg/c` |\n\n" +
		"## Deprecated\n\n| `pkg/d` | `pkg/a` |\n"
	for path, listed := range map[string]bool{
		"api": true, "api/new/v1": true, "pkg/a": true, "pkg/b": true, "apiary": false, "pkg/a/below": false, "pkg/c": false, "pkg/d": false,
	} {
		if err := checkListed(manual, []string{path}); (err == nil) != listed || err != nil && !strings.HasSuffix(err.Error(), "  "+path) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestEachReleaseIsInTheListTheManualAndTheFrozenNames(t *testing.T) {
	manual, err := os.ReadFile("../../" + manualPage)
	if err != nil {
		t.Fatal(err)
	}
	var commits []string
	for _, row := range regexp.MustCompile(`(?m)^\| [\d.]+ \| (\w{7}) \|`).FindAllStringSubmatch(string(manual), -1) {
		commits = append(commits, row[1])
		if _, err := released.ReadFile("released/" + row[1] + ".txt"); err != nil {
			t.Error(err)
		}
	}

	if !slices.Equal(commits, releases.Commits()) {
		t.Errorf("the manual has %v, and the list %v", commits, releases.Commits())
	}
}
