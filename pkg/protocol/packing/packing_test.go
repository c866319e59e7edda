package packing

import (
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
)

func TestLabels(t *testing.T) {
	const p = "packing.apportion.dev/"
	want := map[string]string{
		p + "share-1": "4", p + "share-2": "4", p + "share-4": "4", p + "share-6": "10", p + "share-8": "10", p + "share-10": "10",
		p + "partition-1": "4", p + "partition-2": "4", p + "partition-4": "4",
	}
	if diff := cmp.Diff(want, Labels([]int64{12<<30 - 1, 1<<30 - 1, 4 << 30}, []string{"1g.5gb+me"})); diff != "" {
		t.Error(diff)
	}
}

// score is by kube-scheduler's own code.
func score(t *testing.T, need Need, labels map[string]string) int64 {
	t.Helper()
	terms, err := nodeaffinity.NewPreferredSchedulingTerms(need.Preferences())
	if err != nil {
		t.Fatal(err)
	}
	return terms.Score(&corev1.Node{Labels: labels})
}

func TestOnlyARemainderThatSufficesScoresAndATighterNoLess(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		bytes, a, b := 1+random.Int64N(100<<30), random.Int64N(150<<30), random.Int64N(150<<30)
		need, _ := NeedOfBytes(Share, bytes)
		tight, loose := score(t, need, Labels([]int64{min(a, b)}, nil)), score(t, need, Labels([]int64{max(a, b)}, nil))
		both := score(t, need, Labels([]int64{a, b}, nil))
		if tight > 0 && (min(a, b) < bytes || tight < loose) || both != max(tight, loose) || loose == 0 && max(a, b) >= max(2*bytes, 1<<30) {
			t.Fatalf("for %d bytes, %d and %d score %d and %d, together %d", bytes, min(a, b), max(a, b), tight, loose, both)
		}
	}
}

func TestNeeds(t *testing.T) {
	exact, _ := NeedOfBytes(Share, 16<<30)
	if score(t, exact, Labels([]int64{16 << 30}, nil)) <= score(t, exact, Labels([]int64{20 << 30}, nil)) {
		t.Error("a remainder of just the size is not the best")
	}
	for _, bytes := range []int64{-1, 0, 128<<30 + 1} {
		if _, sized := NeedOfBytes(Share, bytes); sized {
			t.Errorf("%d bytes have a class", bytes)
		}
	}
	for _, profile := range []string{"1g.5gb", "1g.10gb+me", "2g.35gb", "4g.90gb"} {
		if need, named := NeedOfProfile(`a.profile == "` + profile + `"`); !named || score(t, need, Labels(nil, []string{profile})) == 0 {
			t.Errorf("%s does not prefer room for itself", profile)
		}
	}
	for _, unclear := range []string{"true", `p in ["1g.10gb", "3g.40gb"]`, "1g.0gb"} {
		if _, named := NeedOfProfile(unclear); named {
			t.Errorf("%s has a size", unclear)
		}
	}
}
