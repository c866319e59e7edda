package chart

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/pmezard/go-difflib/difflib"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// differences names the objects that were removed, and has a diff for each one that was added or changed.
func differences(t *testing.T, from, to []byte) (text []byte) {
	before := linesByObject(t, from)
	after := linesByObject(t, to)

	for _, name := range slices.Sorted(maps.Keys(before)) {
		if after[name] == nil {
			text = fmt.Appendf(text, "# Removed: %s\n", name)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(after)) {
		// Hunks have no line numbers, so that a new line in a template changes only default.yaml.
		for _, hunk := range difflib.NewMatcher(before[name], after[name]).GetGroupedOpCodes(1) {
			text = fmt.Appendf(text, "@@ %s\n", name)
			for _, op := range hunk {
				if op.Tag == 'e' {
					text = appendLines(text, " ", after[name][op.J1:op.J2])
					continue
				}
				text = appendLines(text, "-", before[name][op.I1:op.I2])
				text = appendLines(text, "+", after[name][op.J1:op.J2])
			}
		}
	}
	return text
}

func appendLines(text []byte, prefix string, lines []string) []byte {
	for _, line := range lines {
		text = fmt.Appendln(text, prefix+line)
	}
	return text
}

func linesByObject(t *testing.T, manifests []byte) map[string][]string {
	objects := map[string][]string{}
	for document := range strings.SplitSeq(strings.TrimPrefix(string(manifests), "---\n"), "\n---\n") {
		var object metav1.PartialObjectMetadata
		if err := yaml.Unmarshal([]byte(document), &object); err != nil {
			t.Fatal(err)
		}

		name := object.Kind + " " + object.Name
		if objects[name] != nil {
			t.Fatalf("the chart renders %s twice", name)
		}
		objects[name] = strings.Split(strings.TrimSpace(document), "\n")
	}
	return objects
}
