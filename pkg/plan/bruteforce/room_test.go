package bruteforce

import (
	"flag"
	"maps"
	"slices"
	"testing"

	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// "make test-scheduler" runs 2,000 clusters.
var (
	clusters  = flag.Uint64("clusters", 200, "how many generated clusters the search for room is tried on")
	firstSeed = flag.Uint64("seed", 0, "the seed of the first generated cluster or small trace")
)

// maxFailures is after how many disagreements a test gives up.
const maxFailures = 5

// search asks the code under test.
func search(t *testing.T, in *simulate.Input, options room.Options) room.Answer {
	t.Helper()
	s, err := room.New(t.Context(), in, options)
	if err != nil {
		t.Fatal(err)
	}
	// The pending pod was added last.
	answer, err := s.Find(t.Context(), in.Pods[len(in.Pods)-1])
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

func disagreement(t *testing.T, found truth) error {
	t.Helper()
	return found.judge(search(t, found.before.cluster.Input(), room.Options{}))
}

// shrink takes pods out of a cluster for as long as the search disagrees with brute force.
func shrink(t *testing.T, w *world) *world {
	t.Helper()
	for _, p := range w.podsThat(func(p pod) bool { return p.on != nil }) {
		if smaller := w.without(p); disagreement(t, solve(smaller)) != nil {
			return shrink(t, smaller)
		}
	}
	return w
}

func TestRoomAgainstBruteForce(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	counts, failures := map[string]int{}, 0
	for seed := *firstSeed; seed < *firstSeed+*clusters; seed++ {
		found := solve(generate(t, seed))
		for _, trait := range found.traits() {
			counts[trait]++
		}
		if disagreement(t, found) == nil {
			continue
		}
		small := shrink(t, found.before)
		t.Errorf("-seed %d -clusters 1, without the pods that do not matter:\n%v\n%s", seed, disagreement(t, solve(small)), small)
		if failures++; failures == maxFailures {
			return
		}
	}
	for _, trait := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%5d %s", counts[trait], trait)
	}
	for trait, perThousand := range wantedTraits {
		// A short run may miss a rare trait by chance.
		if want := perThousand * int(*clusters) / 1000; want >= 4 && counts[trait] < want {
			t.Errorf("%d of %d clusters have the trait %q, want at least %d", counts[trait], *clusters, trait, want)
		}
	}
}
