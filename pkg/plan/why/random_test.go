package why_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"

	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/why"
)

func randomRequest(r *rand.Rand) plantest.Requests {
	switch r.IntN(3) {
	case 0:
		return plantest.GPUs(1 + r.IntN(2))
	case 1:
		return plantest.Share(fmt.Sprint(5+r.IntN(70), "Gi"))
	}
	return plantest.Partition([]string{"1g.10gb", "2g.20gb", "3g.40gb", "4g.40gb", "7g.80gb"}[r.IntN(5)])
}

// kube-scheduler's allocator judges what an answer says of a node of three H100.
func TestAnswersAreTrueOfRandomNodes(t *testing.T) {
	jargon := regexp.MustCompile(`counter|rejects|request-|capacity|cannot be allocated|failed`)
	offers := 0
	for seed := range uint64(150) {
		r, c := rand.New(rand.NewPCG(seed, 1)), plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 3})
		for i := range 2 + r.IntN(6) {
			if pod := c.AddPod(plantest.Pod{Name: fmt.Sprint("pod-", i), Wants: randomRequest(r)}); !c.Bind(pod.Name, "a", nil) {
				c.Remove(pod.Name)
			}
		}
		fits := func(wants plantest.Requests) bool {
			trial := c.Clone()
			return trial.Bind(trial.AddPod(plantest.Pod{Name: "trial", Wants: wants}).Name, "a", nil)
		}
		wants := randomRequest(r)
		pod := c.AddPod(plantest.Pod{Name: "urgent", Wants: wants})
		_, a, err := why.Explain(t.Context(), c.Input(), why.Options{}, pod)
		if err != nil {
			t.Fatal(err)
		}
		check := func(holds bool, what string) {
			if !holds {
				t.Errorf("seed %d: %s: %+v", seed, what, a.Text())
			}
		}
		check(fits(wants) == (len(a.Nodes.Fit) == 1), "wrong verdict")
		check(!jargon.MatchString(fmt.Sprint(a.Text())), "jargon")
		if len(a.Nodes.Groups) == 0 {
			continue
		}
		states, s := a.Nodes.Groups[0].Devices.States, a.Smaller
		free := states[diagnosis.Free]
		check(free+states[diagnosis.HeldWhole]+states[diagnosis.Shared]+states[diagnosis.Partitioned] == 3, "not three GPUs")
		check((free == 0 || fits(plantest.GPUs(free))) && !fits(plantest.GPUs(free+1)), "wrong number of free GPUs")
		check(s.Count.Amount == 0 || fits(plantest.GPUs(int(s.Count.Amount))), "fewer GPUs do not fit")
		check(s.Partition.Amount == 0 || fits(plantest.Partition(s.Partition.Profile)), "the partition does not fit")
		if gi := s.Share.Amount >> 30; gi > 0 {
			check(fits(plantest.Share(fmt.Sprint(gi, "Gi"))) && !fits(plantest.Share(fmt.Sprint(gi+1, "Gi"))), "not the largest share")
		}
		if slices.ContainsFunc(a.Text().Help, func(s why.Sentence) bool { return s.Kind == why.HelpSmaller }) {
			offers++
		}
	}
	if offers < 20 {
		t.Errorf("only %d answers offer a smaller request", offers)
	}
}
