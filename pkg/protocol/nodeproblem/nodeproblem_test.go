package nodeproblem

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func read(t *testing.T, file string) string {
	t.Helper()
	data, err := os.ReadFile("../../../" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestEachReasonOfAGPUNodeIsDefined(t *testing.T) {
	_, block, _ := strings.Cut(read(t, "api/fleet/v1alpha1/reasons.go"), "// Reasons of a GPUNode's conditions.")
	block, _, _ = strings.Cut(block, "\n)\n")

	var declared []fleet.Reason
	for _, match := range regexp.MustCompile(`Reason = "(\w+)"`).FindAllStringSubmatch(block, -1) {
		if reason := fleet.Reason(match[1]); reason != fleet.InOrder {
			declared = append(declared, reason)
		}
	}
	if slices.Sort(declared); !slices.Equal(declared, Reasons()) {
		t.Errorf("the API has the reasons %v, and the table has %v", declared, Reasons())
	}
}

func TestTheManualHasAFixForEachReason(t *testing.T) {
	page := read(t, "docs/reference/operator.md")
	for _, reason := range Reasons() {
		// The reason is in a table, whose last cell has a sentence.
		row := regexp.MustCompile("(?m)^\\| `" + string(reason) + "` \\|[^|\\n]*\\| [^|\\n]{15,}\\. \\|$")
		if !row.MatchString(page) {
			t.Errorf("docs/reference/operator.md has no row with %s and its fix", reason)
		}
	}
}

func TestWhatStopsNewPodsWithholdsTheirDevices(t *testing.T) {
	manual := read(t, "docs/reference/operator.md")
	for _, reason := range Reasons() {
		problem, _ := Of(reason)
		if problem.StopsPods && !problem.NoPublisher && problem.Withholds == Nothing {
			t.Errorf("%s stops new pods, but the scheduler would keep sending them", reason)
		}
		if problem.Summary == "" || problem.Remedy == "" {
			t.Errorf("%s lacks a summary or a remedy", reason)
		}
		if !strings.Contains(manual, "\n| `"+string(reason)+"` |") {
			t.Errorf("the manual lacks %s", reason)
		}
	}
}

func TestTheReasonOfANewerReleaseHoldsUpARollout(t *testing.T) {
	if problem, known := Of("SomethingNew"); known || !problem.HoldsRollout {
		t.Errorf("it is known: %t, as %+v", known, problem)
	}
}
