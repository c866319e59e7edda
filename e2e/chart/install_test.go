package chart

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

func TestTheCommandsThatInstallAddOnlyAMissingChoice(t *testing.T) {
	const noFile = "none"
	files := map[string]string{
		noFile:                              "claimNamespaces: all",
		"":                                  "claimNamespaces: all",
		"burstable: never":                  "{burstable: never, claimNamespaces: all}",
		"# claimNamespaces: labeled":        "claimNamespaces: all",
		"claimNamespaces: labeled # ours\n": "claimNamespaces: labeled",
		`{"claimNamespaces": "labeled"}`:    "claimNamespaces: labeled",
	}
	pages := readText(t, "../../README.md") + readText(t, "../../docs/install.md")
	blocks := regexp.MustCompile("```sh\n([^`]*\nhelm upgrade --install [^`]*)```").FindAllStringSubmatch(pages, -1)
	if len(blocks) < 4 {
		t.Fatalf("only %d blocks were found", len(blocks))
	}

	const programs = "for program in kubectl docker git make sudo; do eval \"$program() { :; }\"; done; helm() { cp values.yaml installed; }\n"
	for _, block := range blocks {
		for file, want := range files {
			dir := t.TempDir()
			if file != noFile {
				if err := os.WriteFile(filepath.Join(dir, "values.yaml"), []byte(file), 0o644); err != nil {
					t.Fatal(err)
				}
			}

			// After a failure, the reader runs all commands again.
			shell := exec.CommandContext(t.Context(), "sh", "-ec", programs+block[1]+block[1])
			shell.Dir = dir
			if output, err := shell.CombinedOutput(); err != nil || len(output) > 0 {
				t.Fatalf("the shell printed %q (%v) for:\n%s", output, err, block[1])
			}

			got := readText(t, filepath.Join(dir, "installed"))
			if !reflect.DeepEqual(loadValues(t, got), loadValues(t, want)) || strings.Count(got, "claimNamespaces: all") > 1 {
				t.Errorf("the values %q become %q, want %q, with:\n%s", file, got, want, block[1])
			}
		}
	}
}
