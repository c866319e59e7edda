package why_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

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

var (
	adviceOnCount  = regexp.MustCompile(`(?:no more than|room for) (\w+) whole GPU`)
	adviceOnCPUs   = regexp.MustCompile(`([\d.]+) CPU`)
	adviceOnMemory = regexp.MustCompile(`([\d.]+[MG]i) of memory`)
)

// follow changes the cluster as a user would who reads a line of advice. It returns false for a line
// that advises no change.
func (c *cluster) follow(line why.Sentence) bool {
	if m := adviceOnCount.FindStringSubmatch(line.Text); m != nil {
		c.asks(whole(map[string]int64{"one": 1, "two": 2, "four": 4}[m[1]]))
	}
	for name, advice := range map[corev1.ResourceName]*regexp.Regexp{corev1.ResourceCPU: adviceOnCPUs, corev1.ResourceMemory: adviceOnMemory} {
		if m := advice.FindStringSubmatch(line.Text); m != nil {
			c.urgent.Spec.Containers[0].Resources.Requests[name] = resource.MustParse(m[1])
		}
	}
	switch first, _, _ := strings.Cut(line.Text, " "); first {
	case "Tolerate":
		c.urgent.Spec.Tolerations = []corev1.Toleration{{Key: "team", Operator: corev1.TolerationOpExists}}
	case "Uncordon":
		c.Nodes[0].Spec.Unschedulable = false
	case "Loosen":
		c.urgent.Spec.NodeSelector = nil
	}
	return line.Kind == why.HelpChange || line.Kind == why.HelpSmaller
}

func TestAfterAnyLineOfAdviceThePodFits(t *testing.T) {
	generate := func(seed uint64) *cluster {
		r, c := rand.New(rand.NewPCG(seed, 2)), newCluster(t)
		node := c.node("a", l4, "free free")
		c.types("g6.xlarge", "g6.12xlarge", "g6.16xlarge")
		c.asks(whole([]int64{1, 1, 3, 6}[r.IntN(4)]))
		c.urgent.Spec.Containers = []corev1.Container{{Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{
			corev1.ResourceCPU:    resource.MustParse([]string{"1", "1", "60", "900"}[r.IntN(4)]),
			corev1.ResourceMemory: resource.MustParse([]string{"1Gi", "1Gi", "200Gi", "9Ti"}[r.IntN(4)]),
		}}}}
		for _, obstacle := range []func(){
			func() { node.Spec.Unschedulable = true },
			func() { node.Spec.Taints = noSchedule("team", "b") },
			func() { c.InstanceTypes[1].Taints = noSchedule("other", "") },
			func() { c.urgent.Spec.NodeSelector = map[string]string{corev1.LabelArchStable: "s390x"} },
			func() { // No node has a rack.
				c.urgent.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{{MaxSkew: 1, TopologyKey: "rack", WhenUnsatisfiable: corev1.DoNotSchedule}}
			},
		} {
			if r.IntN(5) == 0 {
				obstacle()
			}
		}
		return c
	}
	followed := map[string]int{}
	for seed := range uint64(120) {
		for _, line := range generate(seed).diagnose().Text().Help {
			c := generate(seed)
			if !c.follow(line) {
				continue
			}
			followed[line.Text[:7]]++
			after := c.diagnose()
			// Only the advice for a pod that is too large for all nodes is about new ones.
			if len(after.Nodes.Fit) == 0 && (len(after.InstanceTypes.Fit) == 0 || !strings.HasPrefix(line.Text, "Ask for no more")) {
				t.Errorf("seed %d: after %q: %+v", seed, line.Text, after.Text())
			}
		}
	}
	if len(followed) < 4 || followed["Ask for"] < 20 {
		t.Errorf("too little advice was followed: %v", followed)
	}
}
