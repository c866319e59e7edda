package report_test

import (
	"fmt"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/report"
	"apportion.dev/apportion/pkg/plan/why"
)

func TestAnAnswerIsWrappedAndVisible(t *testing.T) {
	var out strings.Builder
	a := &why.Answer{Namespace: "a", Name: "p", Problem: "run `this long command` for \x1b[2J, or `one that is longer than a whole line`"}
	if err := report.Answer(&out, a, 30); err != nil {
		t.Fatal(err)
	}
	check(t, out.String(), "Pod a/p fits nowhere: run\n`this long command` for\n\\x1b[2J, or `one that is\nlonger than a whole line`.\n")
}

func TestAPlanHasTenAnswersAndCountsTheRest(t *testing.T) {
	plan := &simulate.Plan{NotPlaced: []simulate.NotPlaced{{Namespace: "b", Name: "same", Reason: "reason 0"}}}
	want := "NOT PLACED: b/same, a/p-0\n  reason 0\n\n"
	for i := range 17 {
		plan.NotPlaced = append(plan.NotPlaced, simulate.NotPlaced{Namespace: "a", Name: fmt.Sprint("p-", i), Reason: fmt.Sprint("reason ", i)})
		if i > 0 && i < 10 {
			want += fmt.Sprintf("NOT PLACED: a/p-%d\n  reason %[1]d\n\n", i)
		}
	}
	var out strings.Builder
	if err := report.PlanWithAnswers(&out, plan, why.OfPlan(plan), 100); err != nil {
		t.Fatal(err)
	}
	check(t, out.String(), want+`NOT PLACED: a/p-10, a/p-11, a/p-12, a/p-13 and 3 more
  For the reasons of 7 more pods, add --details, or ask `+"`apportion explain pod`"+` about one.

0 pods: 0 on nodes that exist, 0 on new nodes, 0 not placed
`)
}
