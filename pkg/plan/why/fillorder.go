package why

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/protocol/packing"
)

// farApart is the least difference of two nodes' numbers that reliably outweighs kube-scheduler's
// preference for the emptier node. Each step is worth 13 of its points.
const farApart = 3

func fillOrderOf(nodes []*corev1.Node) map[string]int {
	numbers := map[string]int{}
	for _, node := range nodes {
		if number, err := strconv.Atoi(node.Labels[packing.FillOrderLabel]); err == nil {
			numbers[node.Name] = number
		}
	}
	return numbers
}

// prevention advises the fill order, or better numbers, if a pod waits for several GPUs that are free only
// across nodes.
func (a *Answer) prevention() []Sentence {
	if a.fillOrder == nil || a.withoutApportion || len(a.Asks) != 1 {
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
	var withFreeGPUs []string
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
		if states[diagnosis.Free]+held < wanted.Count {
			continue // No order keeps room for the pod on a node that is too small.
		}

		wouldFit = true
		if states[diagnosis.Free] > 0 {
			withFreeGPUs = append(withFreeGPUs, g.Names...)
		}
	}

	if !wouldFit || free < wanted.Count {
		return nil
	}

	advice := "To prevent this, an administrator can set `fillOrder.enabled`, which keeps whole nodes free: see docs/guides/packing.md."
	if len(a.fillOrder) > 0 {
		advice = a.renumbering(withFreeGPUs)
	}
	if advice == "" {
		return nil
	}
	return []Sentence{{Kind: HelpChange, Text: fmt.Sprintf("%d GPUs are free, but on different nodes. %s", free, advice)}}
}

// renumbering names two of the nodes whose numbers are too close. It is empty if there are none, or if
// the cluster has so many nodes that no number is far from all others.
func (a *Answer) renumbering(nodes []string) string {
	nodes = slices.DeleteFunc(nodes, func(node string) bool {
		_, numbered := a.fillOrder[node]
		return !numbered
	})
	slices.SortFunc(nodes, func(x, y string) int { return cmp.Or(cmp.Compare(a.fillOrder[x], a.fillOrder[y]), cmp.Compare(x, y)) })

	for i := 1; i < len(nodes); i++ {
		first, second := nodes[i-1], nodes[i]
		if a.fillOrder[second]-a.fillOrder[first] >= farApart {
			continue
		}

		number, distance := a.loneliestNumber(second)
		if distance < farApart {
			return ""
		}
		return fmt.Sprintf("%s and %s have the equal or nearby numbers %d and %d in the fill order, so pods fill both at once. "+
			"To prevent this, an administrator can set numbers far apart: `kubectl label --overwrite node %s %s=%d`.",
			first, second, a.fillOrder[first], a.fillOrder[second], second, packing.FillOrderLabel, number)
	}
	return ""
}

// loneliestNumber is the number that is farthest from those of all other nodes.
func (a *Answer) loneliestNumber(node string) (best, distance int) {
	for number := range packing.LastInFillOrder + 1 {
		nearest := packing.LastInFillOrder
		for other, taken := range a.fillOrder {
			if other != node {
				nearest = min(nearest, max(number-taken, taken-number))
			}
		}
		if nearest > distance {
			best = number
			distance = nearest
		}
	}
	return best, distance
}
