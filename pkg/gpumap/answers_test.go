package gpumap_test

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
)

func TestPastedPodsAreExplainedFirstHoweverManyOthersWait(t *testing.T) {
	answers := []*why.Answer{{Namespace: "other", Name: "large", Problem: "p"}}
	for i := range 200 {
		answers = append(answers, &why.Answer{Namespace: "own", Name: fmt.Sprint("waits-", i), Problem: "p"})
	}
	answers = append(answers, &why.Answer{Namespace: "own", Name: "large", Problem: "p"}, &why.Answer{Namespace: "own", Name: "old", Alike: []string{"new"}, Problem: "p"})
	pasted := []*corev1.Pod{{Namespace: "own", Name: "large"}, {Namespace: "own", Name: "new"}}

	var w gpumap.WhatIf
	w.AddAnswers(&simulate.Input{}, answers, pasted, gpumap.Everything)
	if len(w.Answers) != 200 {
		t.Fatalf("%d answers, want 200", len(w.Answers))
	}
	for i, want := range []string{"own/large true", "own/old true", "other/large false"} {
		if a := w.Answers[i]; fmt.Sprintf("%s/%s %t", a.Namespace, a.Name, a.Pasted) != want {
			t.Errorf("answer %d is %+v, want %s", i, a, want)
		}
	}
}
