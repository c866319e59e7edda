package main

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAFailureIsShownAndEndsNoOtherStep(t *testing.T) {
	var out strings.Builder
	r := &runner{logs: t.TempDir(), out: &out}
	err := r.all(t.Context(), gate{
		first:     []step{{"first", "printf 'ok  \\tapportion.dev/apportion/pkg/slow\\t12.5s\\nok  \\tapportion.dev/apportion/pkg/quick\\t0.5s\\n'"}},
		alone:     []step{{"lonely", "false"}},
		computing: []step{{"broken", "echo the reason; exit 3"}, {"after", "true"}},
		clusters:  []step{{"lane", `test "$E2E_CLUSTER_NAME" = lane0`}},
		budget:    time.Hour,
	}, 1)
	if err == nil || err.Error() != "these failed: lonely, broken" {
		t.Errorf("got the error %v", err)
	}
	for _, want := range []string{"\nthe reason\n", "ok    after", "ok    lane", "  pkg/slow ", "within the 60", "\n3 passed, 2 failed\n"} {
		if !strings.Contains(out.String(), want) || strings.Contains(out.String(), "pkg/quick") {
			t.Errorf("want %q and no quick package in\n%s", want, &out)
		}
	}
}

func TestAStepThatRanNoTestHasNotPassed(t *testing.T) {
	prints := func(name, output string) step { return step{name, "printf -- '" + output + "' # go test -v"} }

	var out strings.Builder
	r := &runner{logs: t.TempDir(), out: &out}
	err := r.all(t.Context(), gate{computing: []step{
		prints("unchosen", `testing: warning: no tests to run\nPASS\n`),
		prints("skipped", `--- SKIP: TestA (0s)\n--- PASS: TestB (0s)\n    --- SKIP: TestB/x (0s)\nPASS\n`),
		prints("partly", `--- PASS: TestB (0s)\n    --- SKIP: TestB/x (0s)\n    --- PASS: TestB/y (0s)\nPASS\n`),
	}}, 1)

	if err != nil || !strings.HasSuffix(out.String(), "\n2 ran no test: unchosen, skipped\n1 passed, 0 failed\n") {
		t.Errorf("got %v and\n%s", err, &out)
	}
}

func TestNothingRunsAfterAFirstStepHasFailed(t *testing.T) {
	var out strings.Builder
	r := &runner{logs: t.TempDir(), out: &out}
	if err := r.all(t.Context(), gate{first: []step{{"build", "false"}}, clusters: []step{{"lane", "true"}}}, 1); err == nil || !strings.HasSuffix(out.String(), "0 passed, 1 failed\n") {
		t.Errorf("got %v and\n%s", err, &out)
	}
}

func TestTheTestsThatOverloadANodeRunAlone(t *testing.T) {
	g, err := gateOf("e2e-long", []string{"cluster", "suite/lifecycle", "suite/quota"})
	if err != nil {
		t.Fatal(err)
	}

	for _, test := range []string{"-run='^TestRolloutWithDefaults", "-run='^TestUpdateOnABusyNode", "-run='^TestAFullAndBusyNode", "./suite/quota"} {
		runs := func(s step) bool { return strings.Contains(s.command, test) }
		if !slices.ContainsFunc(g.alone, runs) || slices.ContainsFunc(g.clusters, runs) {
			t.Errorf("%s does not run alone", test)
		}
	}
}

func TestThePartsOfAPackageHaveEachOfItsTestsOnce(t *testing.T) {
	_, steps := endToEnd([]string{"suite/new", "suite"}, "", map[string][]string{"suite": {"^TestA", "^TestB"}})
	var got []string
	for _, s := range steps {
		_, selection, _ := strings.Cut(s.command, " -v ")
		got = append(got, strings.TrimSpace(selection))
	}
	if want := []string{"-run='^TestA' ./suite", "-run='^TestB' ./suite", "-skip='^TestA|^TestB' ./suite", "./suite/new"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTheExcerptHasTheMessageOfAnEarlySubtest(t *testing.T) {
	output := "=== RUN   TestA/early\n    the reason\n=== RUN   TestA/late\n    unrelated\n" + strings.Repeat("    a log\n", 200) +
		"--- FAIL: TestA (2s)\n    --- FAIL: TestA/early (1s)\n    --- PASS: TestA/late (1s)\n"
	if got := excerpt(output); !strings.Contains(got, "the reason") || strings.Contains(got, "unrelated") {
		t.Error(got)
	}
}

func TestTheExcerptHasTheMessageBeforeALongLog(t *testing.T) {
	output := "=== RUN   TestA\n    the reason\n" + strings.Repeat("    a log\n", 200) + "--- FAIL: TestA (2s)\n"
	if got := excerpt(output); !strings.Contains(got, "the reason") {
		t.Error(got)
	}
}

func TestTheExcerptNamesATestThatTimedOut(t *testing.T) {
	output := "unrelated\n" + strings.Repeat("ok  \tanother/package\t1s\n", 200) +
		"panic: test timed out after 20m0s\n\trunning tests:\n\t\tTestA (19m55s)\n" + strings.Repeat("\ta frame\n", 200)
	if got := excerpt(output); !strings.Contains(got, "TestA") || strings.Contains(got, "unrelated") {
		t.Error(got)
	}
}
