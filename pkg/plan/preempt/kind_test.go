package preempt

import (
	"testing"

	"apportion.dev/apportion/pkg/plan/internal/noderules"
)

func TestPodsThatARuleTellsApartAreOfTwoKinds(t *testing.T) {
	for rule := range noderules.Cases {
		if c := noderules.New(rule); c.Plain != nil && kindOf(c.Pod) == kindOf(c.Plain) {
			t.Errorf("kindOf leaves out what the rule %s reads", rule)
		}
	}
}
