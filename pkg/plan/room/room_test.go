package room_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/room"
)

func TestTakeCountsNoVictimAndNoBudgetTwice(t *testing.T) {
	in, _ := example{
		nodes: nodesWith(3), budgets: []plantest.Budget{{Name: "web", Labels: app("web"), Allowed: 1}}, urgent: needsGPU,
		pods: slices.Concat(
			pods{{Name: "web1", Wants: oneGPU, Labels: app("web")}, {Name: "web2", Wants: oneGPU, Labels: app("web"), Priority: 1}, {Name: "other", Wants: oneGPU, Priority: 2}},
			series("u", 3, func(int) spec { return spec{Node: waits, Wants: oneGPU, Priority: 100} }),
		),
	}.input(t)
	search, err := room.New(t.Context(), in, room.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var first *room.Room
	for i, want := range []string{"a: web1", "a: other", "Budget a web2 Budget web"} {
		pod := podNamed(in, fmt.Sprint("u", i))
		found, reason, err := search.Evict(t.Context(), pod)
		if got := outlineOf(found, reason); err != nil || got != want {
			t.Fatalf("pod %s: got %s, %v; want %s", pod.Name, got, err, want)
		}
		if i == 0 {
			first = found
		}
		if found != nil {
			if err := search.Take(t.Context(), pod, found); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := search.Take(t.Context(), podNamed(in, "u2"), first); err == nil || !strings.Contains(err.Error(), "web1 is not there, or is ending already") {
		t.Errorf("taking the first room again: %v", err)
	}
	if found, reason, err := search.Evict(t.Context(), podNamed(in, "u0")); err != nil || outlineOf(found, reason) != "a:" {
		t.Errorf("the first pod again: got %s, %v; want its room without more victims", outlineOf(found, reason), err)
	}
}

func TestAtTheLimitTheAnswerSaysSoAndHasNoNeedlessVictim(t *testing.T) {
	e := example{nodes: nodesWith(8), pods: manyShares(), urgent: spec{Wants: plantest.GPUs(4)}, options: room.Options{Limit: 600}}
	if got, want := evictionOf(e.find(t)), "a:"+listed("s", 48, 95)+" (limited)"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestSearchesThatCannotBeMade(t *testing.T) {
	in, urgent := example{pods: pods{{Name: "x", Wants: oneGPU}}, urgent: needsGPU}.input(t)
	if _, err := room.New(t.Context(), in, room.Options{Limit: -1}); err == nil {
		t.Error("a negative limit was accepted")
	}
	search, err := room.New(t.Context(), in, room.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := search.Find(t.Context(), podNamed(in, "x")); err == nil || !strings.Contains(err.Error(), "default/x is not pending") {
		t.Errorf("a running pod: %v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := search.Find(ended, urgent); !errors.Is(err, context.Canceled) {
		t.Errorf("an ended context: %v", err)
	}
	if answer, err := search.Find(t.Context(), urgent); err != nil || evictionOf(answer) != "a: x" {
		t.Errorf("after an ended context: %s, %v", evictionOf(answer), err)
	}
}

func TestACostlySelectorEndsAtTheTimeLimit(t *testing.T) {
	loop := "[0,1,2,3,4,5,6,7,8,9].all(x, %s)"
	expression := "x >= 0"
	for range 5 {
		expression = fmt.Sprintf(loop, expression)
	}
	answer := example{
		nodes: nodesWith(8), pods: pods{{Name: "x", Wants: plantest.GPUs(8)}}, urgent: needsGPU, edit: selecting(expression), options: room.Options{TimeLimit: 10 * time.Millisecond},
	}.find(t)
	if evictionOf(answer) != "LimitReached" || moveOf(answer) != "LimitReached" {
		t.Errorf("got %s and %s, want the limit for both", evictionOf(answer), moveOf(answer))
	}
}
