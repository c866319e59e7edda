package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// run is what one run of the tests found.
type run struct {
	// Kubernetes is the version that the API server names, such as v1.34.4.
	Kubernetes string `json:"kubernetes"`
	// GatesOn are the feature gates that were turned on for the run, such as
	// DRADeviceTaints=true,DRAExtendedResource=true.
	GatesOn string `json:"gatesOn,omitempty"`
	// Flags are those of "go test" by which tests were chosen; empty for all tests.
	Flags string `json:"flags,omitempty"`
	Date  string `json:"date"`
	// Apportion names the code that was tested: a commit, and its place among the releases.
	Apportion string `json:"apportion"`
	// Suites are the packages of e2e/suite that ran, which is itself "main".
	Suites []string `json:"suites"`
	// Gates are the API server's feature gates for DRA: on or off.
	Gates map[string]bool `json:"gates"`
	// Seen says what users see without a feature, by its gate.
	Seen map[string]string `json:"seen,omitempty"`
	// Passed counts tests, Failed names them, and Skipped has the reasons.
	Passed  int               `json:"passed"`
	Failed  []string          `json:"failed,omitempty"`
	Skipped map[string]string `json:"skipped,omitempty"`
	// PassedAlone are those of the failed tests that passed in a later run of only some tests.
	PassedAlone []string `json:"passedAlone,omitempty"`

	// Passing names the tests that passed. It is not kept.
	Passing []string `json:"-"`
}

// event is a line of "go test -json" (see go doc test2json).
type event struct{ Action, Package, Test, Output, Key, Value string }

var reason = regexp.MustCompile(`^\s+\w+\.go:\d+: (.*)\n$`)

// parse reads the events of one run, and writes the tests' own output to log.
func parse(events io.Reader, log io.Writer) (run, error) {
	found := run{Gates: map[string]bool{}, Seen: map[string]string{}, Skipped: map[string]string{}}
	last := map[string]string{}
	decoder := json.NewDecoder(events)
	for {
		var e event
		if err := decoder.Decode(&e); err == io.EOF {
			return found, nil
		} else if err != nil {
			return found, fmt.Errorf("read the tests' output: %w", err)
		}
		if _, err := io.WriteString(log, e.Output); err != nil {
			return found, err
		}
		if match := reason.FindStringSubmatch(e.Output); match != nil {
			last[e.Test] = match[1]
		}
		found.add(e, last[e.Test])
	}
}

// add counts an event. said is the last line that its test has logged.
func (r *run) add(e event, said string) {
	switch kind, gate, _ := strings.Cut(e.Key, "/"); {
	case e.Action == "attr" && kind == "version":
		r.Kubernetes = e.Value
	case e.Action == "attr" && kind == "gates-on":
		r.GatesOn = e.Value
	case e.Action == "attr" && kind == "gate":
		r.Gates[gate] = e.Value == "on"
	case e.Action == "attr" && kind == "seen":
		r.Seen[gate] = e.Value
	case e.Action == "start":
		r.Suites = append(r.Suites, strings.Replace(path.Base(e.Package), "suite", "main", 1))
	case e.Test == "" && e.Action == "fail" && len(r.Failed) == 0: // before its first test, or after its last
		r.Failed = append(r.Failed, path.Base(e.Package))
	case e.Test == "" || strings.Contains(e.Test, "/"): // the package, or a part of a test
	case e.Action == "pass":
		r.Passed++
		r.Passing = append(r.Passing, e.Test)
	case e.Action == "fail":
		r.Failed = append(r.Failed, e.Test)
	case e.Action == "skip":
		r.Skipped[e.Test] = said
	}
}

// keep puts a run in the place of the one before with the same version and feature gates, and
// sorts all. A run of some tests does not replace one of all: it only says which of that one's
// failures did not come back.
func keep(runs []run, now run) []run {
	same := func(r run) bool { return r.Kubernetes == now.Kubernetes && r.GatesOn == now.GatesOn }
	if i := slices.IndexFunc(runs, same); i >= 0 && runs[i].Flags == "" && now.Flags != "" {
		passing, seen := now.Passing, now.Seen
		now = runs[i]
		if len(seen) > 0 {
			now.Seen = seen
		}
		now.PassedAlone = slices.DeleteFunc(slices.Clone(now.Failed), func(test string) bool { return !slices.Contains(passing, test) })
	}
	runs = slices.DeleteFunc(slices.Clone(runs), same)
	runs = append(runs, now)
	slices.SortFunc(runs, func(a, b run) int {
		return cmp.Or(compare(a.Kubernetes, b.Kubernetes), len(a.GatesOn)-len(b.GatesOn))
	})
	return runs
}

// compare orders versions by their numbers.
func compare(a, b string) int {
	if version, err := version.ParseSemantic(a); err == nil {
		if order, err := version.Compare(b); err == nil {
			return order
		}
	}
	return strings.Compare(a, b)
}
