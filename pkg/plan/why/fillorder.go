package why

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/internal/protocol/fillorder"
	"apportion.dev/apportion/pkg/plan/diagnosis"
)

func hasFillOrder(node *corev1.Node) bool { return node.Labels[fillorder.Label] != "" }

// prevention advises the fill order if a pod waits for several GPUs that are free only across nodes.
func (a *Answer) prevention() []Sentence {
	if !a.lacksFillOrder || a.withoutApportion || len(a.Asks) != 1 {
		return nil
	}
	// A converted count has alternatives, of which the last takes any GPUs.
	choices := a.Asks[0].OneOf
	wanted := choices[len(choices)-1]
	if wanted.Type != diagnosis.GPU {
		return nil
	}

	free := 0
	wouldFit := false
	for _, g := range a.Nodes.Groups {
		if g.Cause != diagnosis.InUse {
			continue
		}
		states := g.Devices.States
		if states[diagnosis.Free] >= wanted.Count {
			return nil
		}

		free += len(g.Names) * states[diagnosis.Free]
		held := states[diagnosis.HeldWhole] + states[diagnosis.Shared] + states[diagnosis.Partitioned] + states[diagnosis.NoShareLeft]
		wouldFit = wouldFit || states[diagnosis.Free]+held >= wanted.Count
	}

	if !wouldFit || free < wanted.Count {
		return nil
	}
	return []Sentence{{Kind: HelpChange, Text: fmt.Sprintf(
		"%d GPUs are free, but on different nodes. To prevent this, an administrator can set `fillOrder.enabled`, which keeps whole nodes free: see docs/guides/packing.md.", free)}}
}
