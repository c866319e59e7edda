package bruteforce

import (
	"maps"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// fault makes the search go wrong: by hiding something from it, or by changing its answer.
type fault struct {
	input  func(*simulate.Input)
	pod    func(*corev1.Pod)
	answer func(*room.Answer)
}

var faults = map[string]fault{
	"budgets are ignored":       {input: func(in *simulate.Input) { in.DisruptionBudgets = nil }},
	"start times are ignored":   {pod: func(p *corev1.Pod) { p.Status.StartTime = nil }},
	"CPU is ignored":            {pod: func(p *corev1.Pod) { p.Spec.Containers[0].Resources.Requests[corev1.ResourceCPU] = resource.Quantity{} }},
	"affinities are ignored":    {pod: func(p *corev1.Pod) { p.Spec.Affinity = nil }},
	"annotations are ignored":   {pod: func(p *corev1.Pod) { p.Annotations = nil }},
	"terminating pods are kept": {pod: func(p *corev1.Pod) { p.DeletionTimestamp = nil }},
	"equal priorities are evicted": {pod: func(p *corev1.Pod) {
		if p.Name == urgent {
			*p.Spec.Priority++
		}
	}},
	"a claim is freed with its first consumer": {input: func(in *simulate.Input) {
		for _, claim := range in.Claims {
			claim.Status.ReservedFor = claim.Status.ReservedFor[:min(1, len(claim.Status.ReservedFor))]
		}
		for _, p := range in.Pods {
			reserved := slices.ContainsFunc(in.Claims, func(claim *resourceapi.ResourceClaim) bool {
				return len(claim.Status.ReservedFor) > 0 && claim.Status.ReservedFor[0].UID == p.UID
			})
			if !reserved && p.Name != urgent && p.Spec.ResourceClaims != nil {
				p.Spec.ResourceClaims, p.Annotations = nil, annotations // It still may not move.
			}
		}
	}},
	"withdrawn partitions are guessed": {input: func(in *simulate.Input) {
		for _, slice := range in.Slices {
			slice.Annotations = nil
		}
	}},
	"a victim is left out": {answer: func(a *room.Answer) {
		if a.Evict != nil && len(a.Evict.Pods) > 1 {
			a.Evict.Pods = a.Evict.Pods[1:]
		}
	}},
	"a replacement goes back to its place": {answer: func(a *room.Answer) {
		if a.Move != nil {
			a.Move.Pods[0].To = &room.Place{Node: a.Move.Node, Devices: a.Move.Pods[0].Devices}
		}
	}},
	"moves of several pods are not found": {answer: func(a *room.Answer) {
		if a.Move != nil && len(a.Move.Pods) > 1 {
			a.Move, a.NoMove = nil, &room.Reason{Kind: room.NoPlace, Pod: &a.Move.Pods[0]}
		}
	}},
}

func (f fault) search(t *testing.T, in *simulate.Input) room.Answer {
	t.Helper()
	if f.input != nil {
		f.input(in)
	}
	for i := 0; f.pod != nil && i < len(in.Pods); i++ {
		f.pod(in.Pods[i])
	}
	answer := search(t, in, room.Options{})
	if f.answer != nil {
		f.answer(&answer)
	}
	return answer
}

func TestBruteForceNoticesFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	unnoticed := maps.Clone(faults)
	for seed := uint64(0); seed < 200 && len(unnoticed) > 0; seed++ {
		found := solve(generate(t, seed))
		if disagreement(t, found) != nil {
			continue // TestRoomAgainstBruteForce reports it.
		}
		maps.DeleteFunc(unnoticed, func(name string, f fault) bool {
			err := found.judge(f.search(t, found.before.cluster.Input()))
			if err != nil {
				t.Logf("%s, seed %d: %v", name, seed, err)
			}
			return err != nil
		})
	}
	for _, name := range slices.Sorted(maps.Keys(unnoticed)) {
		t.Errorf("no cluster shows that %s", name)
	}
}
