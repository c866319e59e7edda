package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestTheWorkflowRunsEachLongStepOnce(t *testing.T) {
	workflow, err := os.ReadFile("../../.github/workflows/ci.yml")
	if err != nil {
		t.Fatal(err)
	}
	whole, err := gateOf("e2e-long", []string{"cluster", "suite", "suite/lifecycle", "suite/operator", "suite/new"})
	if err != nil {
		t.Fatal(err)
	}

	runs := map[step]int{}
	for name := range strings.SplitSeq(regexp.MustCompile(`part: \[(.*)\]`).FindStringSubmatch(string(workflow))[1], ", ") {
		g, err := whole.inPart(name)
		if err != nil || !slices.Equal(g.first, whole.first) {
			t.Fatalf("part %s starts with %v: %v", name, g.first, err)
		}
		for _, s := range slices.Concat(g.alone, g.computing, g.clusters) {
			runs[s]++
		}
	}

	for _, s := range slices.Concat(whole.alone, whole.computing, whole.clusters) {
		if runs[s] != 1 {
			t.Errorf("%s runs %d times", s.name, runs[s])
		}
	}
	if _, err := whole.inPart("upgrade"); err == nil {
		t.Error("a misspelled part was accepted")
	}
}

func TestEachOtherReleaseHasItsOwnPart(t *testing.T) {
	whole, err := gateOf("e2e-long", nil)
	if err != nil {
		t.Fatal(err)
	}

	for name, release := range map[string]string{"newest": "1.38.", "oldest": "1.36."} {
		g, err := whole.inPart(name)
		if err != nil || len(g.clusters) == 0 {
			t.Fatalf("part %s has no steps: %v", name, err)
		}
		for _, s := range slices.Concat(g.alone, g.clusters) {
			if !strings.HasPrefix(s.command, "E2E_KUBERNETES="+release) {
				t.Errorf("part %s runs %s", name, s.command)
			}
		}
	}
}
