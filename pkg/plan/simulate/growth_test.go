package simulate_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/internal/diagnose"
	"apportion.dev/apportion/pkg/plan/simulate/internal/pack"
)

func ruleTerm(app, key string) []corev1.PodAffinityTerm {
	return []corev1.PodAffinityTerm{{TopologyKey: key, LabelSelector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": app}}}}
}

func ruleApart(pod *corev1.Pod, app, key string) {
	pod.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: ruleTerm(app, key)}}
}

func ruleBeside(pod *corev1.Pod, app, key string) {
	pod.Spec.Affinity = &corev1.Affinity{PodAffinity: &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: ruleTerm(app, key)}}
}

func ruleSpread(pod *corev1.Pod, app, key string) {
	pod.Spec.TopologySpreadConstraints = append(pod.Spec.TopologySpreadConstraints, corev1.TopologySpreadConstraint{
		MaxSkew: 1, TopologyKey: key, WhenUnsatisfiable: corev1.DoNotSchedule, LabelSelector: ruleTerm(app, key)[0].LabelSelector,
	})
}

// growthCase changes pod number i, which wants one GPU and one CPU and has the label app of its group.
type growthCase struct {
	name string
	// group is how many pods have the same label, all if 0. nodes adds a node for every five pods.
	group  int
	nodes  bool
	change func(in *simulate.Input, pod *corev1.Pod, i int, app string)
}

func (c growthCase) input(pods int) *simulate.Input {
	shared := func(name string, price float64, cpu string, n int) *simulate.InstanceType {
		it := machine(name, price, cpu)
		for i := range n {
			it.Templates[0].Slices[0].Devices = append(it.Templates[0].Slices[0].Devices, shareable(fmt.Sprint("gpu-", i), "4000Gi"))
		}
		return inZones(it, "a", "b", "c")
	}
	in := newInput(shared("small", 1, "8", 1), shared("large", 3, "32", 4))
	addTemplate(in, "one", request(1))
	for i := 0; c.nodes && i < pods/5; i++ {
		addNode(in, fmt.Sprint("node-", i), "32", gpus(4)...).Labels[zone] = []string{"a", "b", "c"}[i*15/pods]
	}
	for i := range pods {
		app, pod := "all", requests(addPod(in, fmt.Sprint("pod-", i), "template:one"), "1")
		if c.group > 0 {
			app = fmt.Sprint("group-", i/c.group)
		}
		pod.Labels = map[string]string{"app": app, "index": fmt.Sprint(i)}
		c.change(in, pod, i, app)
	}
	return in
}

func growthCases() []growthCase {
	rule := func(add func(*corev1.Pod, string, string), key string) func(*simulate.Input, *corev1.Pod, int, string) {
		return func(_ *simulate.Input, pod *corev1.Pod, _ int, app string) { add(pod, app, key) }
	}
	ownCPU := func(_ *simulate.Input, pod *corev1.Pod, i int, _ string) {
		requests(pod, fmt.Sprintf("%dm", 500+i*7919%15_000))
	}
	return []growthCase{
		{name: "one GPU each", change: func(*simulate.Input, *corev1.Pod, int, string) {}},
		{name: "spread by zone", change: rule(ruleSpread, zone)},
		{name: "spread by zone on nodes", nodes: true, change: rule(ruleSpread, zone)},
		{name: "spread by host", change: rule(ruleSpread, corev1.LabelHostname)},
		{name: "anti-affinity by host", change: rule(ruleApart, corev1.LabelHostname)},
		{name: "anti-affinity by host on nodes", nodes: true, change: rule(ruleApart, corev1.LabelHostname)},
		{name: "small groups apart", group: 3, change: rule(ruleApart, corev1.LabelHostname)},
		{name: "small groups spread on nodes", group: 3, nodes: true, change: rule(ruleSpread, zone)},
		{name: "small groups too large for their host", group: 5, nodes: true, change: rule(ruleBeside, corev1.LabelHostname)},
		{name: "each pod with other requests", change: ownCPU},
		{name: "each pod with other requests on nodes", nodes: true, change: ownCPU},
		{name: "each pod with another share", change: func(in *simulate.Input, pod *corev1.Pod, i int, _ string) {
			addTemplate(in, pod.Name, withMemory(request(1), fmt.Sprintf("%dGi", 500+i*7919%2503)))
			pod.Spec.ResourceClaims[0].ResourceClaimTemplateName = &pod.Name
		}},
		{name: "each group with a node label", group: 3, change: func(_ *simulate.Input, pod *corev1.Pod, _ int, app string) {
			pod.Spec.NodeSelector = map[string]string{"example.com/team": app}
		}},
		{name: "each pod for one node", nodes: true, change: func(in *simulate.Input, pod *corev1.Pod, i int, _ string) {
			pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: in.Nodes[i%len(in.Nodes)].Name}
		}},
		{name: "pairs that share a claim", group: 2, change: func(in *simulate.Input, pod *corev1.Pod, i int, app string) {
			if i%2 == 0 {
				addClaim(in, app, request(1))
			}
			pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: &app}}
		}},
	}
}

// Work is counted in comparisons of a pod with a target, and in bytes allocated; neither depends on
// the machine. Reasons and best fit start with an allowance that does not grow with the pods, and that
// larger inputs would be needed to use up, so they have tests of their own.
func TestWorkGrowsWithThePods(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	const few, times, mostGrowth = 300, 4, 6
	for _, c := range growthCases() {
		t.Run(c.name, func(t *testing.T) {
			var work, bytes [2]float64
			for i, pods := range []int{few, times * few} {
				in := c.input(pods)
				for _, it := range in.InstanceTypes {
					it.Price = 0 // Repacking has an allowance too.
				}
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				n := workOf(t, in, simulate.Options{})
				runtime.ReadMemStats(&after)
				work[i], bytes[i] = float64(n+pods), float64(after.TotalAlloc-before.TotalAlloc)
			}
			if work[1] > mostGrowth*work[0] || bytes[1] > mostGrowth*bytes[0] {
				t.Errorf("%d times the pods take %.1f times the work (%v), and %.1f times the bytes", times, work[1]/work[0], work, bytes[1]/bytes[0])
			}
		})
	}
}

func TestBestFitTriesOneOfTheNodesThatAreAlike(t *testing.T) {
	const pods = 1000
	in := growthCase{nodes: true, change: func(*simulate.Input, *corev1.Pod, int, string) {}}.input(pods)
	in.InstanceTypes, in.Pods = nil, in.Pods[:pods/2]
	work := workOf(t, in, simulate.Options{Policy: allocator.BestFit})
	// There are two plans. A pod meets the node that is being filled, perhaps a full one, and an empty one.
	if most := 2*3*len(in.Pods) + len(in.Nodes); work > most {
		t.Errorf("%d comparisons, and not at most %d", work, most)
	}
}

func TestManyPodsThatFitNowhereGetBriefReasons(t *testing.T) {
	const pods = 1500
	in := growthCase{nodes: true, change: func(_ *simulate.Input, pod *corev1.Pod, i int, _ string) { requests(pod, fmt.Sprint(100+i)) }}.input(pods)
	plan := makePlan(t, in, allocator.Predict)
	all, listed := len(in.Nodes)+len(in.InstanceTypes), 0
	for _, n := range plan.NotPlaced {
		listed += len(n.Candidates)
		if last := n.Candidates[len(n.Candidates)-1]; len(n.Candidates)+n.Omitted != all || last.Kind != simulate.KindInstanceType {
			t.Fatalf("pod %s has %d candidates and omits %d of %d; the last is %+v", n.Name, len(n.Candidates), n.Omitted, all, last)
		}
	}
	if len(plan.NotPlaced) != pods || plan.NotPlaced[0].Omitted > 0 || listed > simulate.CandidatesOfPlan+8*pods {
		t.Errorf("%d pods have %d candidates, and the first omits %d", len(plan.NotPlaced), listed, plan.NotPlaced[0].Omitted)
	}
}

// crowded is a random input with more nodes, and with pods of all kinds that the search tells apart.
func crowded(seed uint64) *simulate.Input {
	in, r := randomInput(seed), rand.New(rand.NewPCG(seed, 2))
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	for i := range r.IntN(8) {
		name := fmt.Sprint("more-", i)
		node := addNode(in, name, pick("4", "16"))
		node.Labels[zone], node.Labels["example.com/team"] = pick("a", "b", "c"), pick("x", "y")
		in.Slices = append(in.Slices, materialize(randomMachine(r, ""), name)...)
	}
	for i := range 4 {
		addClaim(in, fmt.Sprint("common-", i), request(1))
		addTemplate(in, fmt.Sprint("share-", i), withMemory(request(1), fmt.Sprintf("%dGi", 1+r.IntN(30))))
	}
	for i := range 60 {
		claim := pick("template:"+in.ClaimTemplates[r.IntN(len(in.ClaimTemplates))].Name, "template:one", fmt.Sprint("template:share-", r.IntN(4)))
		if r.IntN(8) == 0 {
			claim = fmt.Sprint("claim:common-", r.IntN(4))
		}
		pod := requests(addPod(in, fmt.Sprint("more-", i), claim), pick("0", "1", "1", "2500m", "6"))
		pod.Labels = map[string]string{"app": pick("p", "q", "r")}
		if n := r.IntN(8); n < 3 {
			[]func(*corev1.Pod, string, string){ruleApart, ruleBeside, ruleSpread}[n](pod, pick("p", "q", "r"), pick(zone, corev1.LabelHostname, corev1.LabelHostname))
		}
		switch r.IntN(10) {
		case 0:
			pod.Spec.NodeSelector = map[string]string{"example.com/team": pick("x", "y")}
		case 1:
			pod.Spec.NodeSelector = map[string]string{zone: pick("a", "b")}
		case 2:
			pod.Spec.Containers[0].Ports = []corev1.ContainerPort{{HostPort: 80}}
		}
	}
	return in
}

// planWith is Make, with a change to how it searches. It also returns how often a pod was compared with a target.
func planWith(t *testing.T, in *simulate.Input, options simulate.Options, change func(*pack.Cluster)) (*simulate.Plan, int) {
	t.Helper()
	c, err := pack.New(t.Context(), in, options)
	if err != nil {
		t.Fatal(err)
	}
	change(c)
	best, err := c.Best(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	notPlaced, err := diagnose.NotPlaced(t.Context(), best)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := best.Finish(t.Context(), notPlaced)
	if err != nil {
		t.Fatal(err)
	}
	return plan, c.Work
}

func workOf(t *testing.T, in *simulate.Input, options simulate.Options) int {
	t.Helper()
	_, work := planWith(t, in, options, func(*pack.Cluster) {})
	return work
}

func TestTheIndexChangesNoPlace(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	check := func(name string, in *simulate.Input, policy allocator.Policy) {
		options := simulate.Options{Policy: policy, Cache: allocator.NewCache()}
		want, _ := planWith(t, in, options, func(c *pack.Cluster) { c.Exhaustive = true })
		got, _ := planWith(t, in, options, func(c *pack.Cluster) { c.FewClasses = 1 }) // Small inputs measure room too.
		if diff := cmp.Diff(outline(want), outline(got)); diff != "" {
			t.Errorf("%s, %s (-every target +index):\n%s", name, policy, diff)
		}
	}
	for seed := range uint64(40) {
		check(fmt.Sprint("seed ", seed), crowded(seed), []allocator.Policy{allocator.Predict, allocator.BestFit}[seed%2])
	}
	for _, c := range growthCases() {
		check(c.name, c.input(100), allocator.Predict)
	}
}
