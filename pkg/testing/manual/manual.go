// Package manual is for tests that compare a page of the manual with the code.
package manual

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"text/template"
)

var update = flag.Bool("update", false, "rewrite the pages of the manual")

// Check compares a page with the output of the template of the same name in testdata, whose
// functions inspect the code. With -update it rewrites the page.
func Check(t *testing.T, page string, functions template.FuncMap) {
	t.Helper()
	name := filepath.Base(page) + ".tmpl"
	text, err := template.New(name).Funcs(functions).ParseFiles(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	var want strings.Builder
	if err := text.Execute(&want, nil); err != nil {
		t.Fatal(err)
	}
	if *update && !t.Failed() {
		if err := os.WriteFile(page, []byte(want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want.String() {
		t.Errorf("%s is not what the code says; run this test with -update", page)
	}
}
