package bruteforce

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
)

// urgent is the name of the pending pod.
const urgent = "urgent"

// maxPodsPerNode bounds the subsets that brute force tries.
const maxPodsPerNode = 7

// Kinds of asks.
const (
	noGPU          = "no GPU"
	wholeGPU       = "a whole GPU"
	severalGPUs    = "several GPUs"
	extendedGPUs   = "nvidia.com/gpu"
	share          = "a share"
	computeShare   = "a share with compute"
	partition      = "a partition"
	partitionShare = "a share of any partition"
	firstAvailable = "firstAvailable"
	twoRequests    = "two requests"
	adminAccess    = "admin access"
)

type dice struct{ *rand.Rand }

func newDice(seed uint64) dice { return dice{rand.New(rand.NewPCG(seed, 0))} }

func (d dice) percent(n int) bool { return d.IntN(100) < n }

func pick[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

func wholeAsk(count int) ask {
	if count == 1 {
		return ask{kind: wholeGPU, wants: plantest.GPUs(1)}
	}
	return ask{kind: severalGPUs, detail: fmt.Sprint(count), wants: plantest.GPUs(count)}
}

func shareAsk(gibibytes int) ask {
	memory := fmt.Sprintf("%dGi", gibibytes)
	return ask{kind: share, detail: memory, wants: plantest.Share(memory)}
}

func partitionAsk(profile string) ask {
	return ask{kind: partition, detail: profile, wants: plantest.Partition(profile)}
}

// generator makes one small cluster. Each has few of the possible complications, so that most have room.
type generator struct {
	dice
	*world
	// product is that of most nodes, and kinds are those of most running pods.
	product    string
	kinds      []string
	priorities []int32
	// rules is the percentage of pods that have each rule about nodes or other pods, and pinned of those
	// that have each reason to stay.
	rules, pinned int
	made          int
}

// generate returns a cluster with one pending pod, which seldom fits.
func generate(t testing.TB, seed uint64) *world {
	g := &generator{dice: newDice(seed), world: newWorld(t)}
	g.product = pick(g.dice, plantest.H100, plantest.H100, plantest.H100, plantest.A30, plantest.L4)
	g.kinds = pick(g.dice, []string{share}, []string{partition}, []string{share, partition}, []string{wholeGPU, extendedGPUs, share, partition})
	g.priorities = pick(g.dice, []int32{0}, []int32{-10}, []int32{-10, -5, 0}, []int32{0, 1, 10, 50}, []int32{-2_000_000_000, -1_000_000_000, 0}, []int32{-10, 0, 10, 100, 1000})
	g.rules, g.pinned = pick(g.dice, 0, 0, 8, 20), pick(g.dice, 0, 0, 3, 8)
	for i := range pick(g.dice, 1, 2, 2, 2, 3, 3, 3) {
		g.addNode(g.newNode(i))
	}
	for _, n := range g.nodes {
		g.fill(n)
		g.reconfigure(n)
	}
	for i := range pick(g.dice, 0, 0, 0, 1, 1, 2) {
		budget := plantest.Budget{Namespace: "team", Name: fmt.Sprint("budget-", i), Allowed: pick[int32](g.dice, 0, 1, 1, 2)}
		if g.percent(70) {
			budget.Labels = map[string]string{"app": g.app()}
		}
		g.cluster.AddBudget(budget)
		g.budgets = append(g.budgets, budget)
	}
	for try := 0; ; try++ {
		w := g.clone()
		w.addPod(g.urgentPod(try))
		if try == 8 || g.percent(2) || !w.fitsSomewhere(urgent) && (g.percent(10) || w.fitsAnEmptyNode()) {
			return w
		}
	}
}

func (g *generator) newNode(i int) *node {
	n := &node{
		name: fmt.Sprint("node-", i), zone: g.zone(), product: g.product, gpus: pick(g.dice, 1, 2, 2, 3),
		cpu: pick(g.dice, 8, 16, 64), memory: pick(g.dice, 32, 256), tainted: g.percent(g.rules), cordoned: g.percent(g.rules / 4),
	}
	if g.percent(15) {
		n.product = pick(g.dice, plantest.H100, plantest.A30, plantest.L4)
	}
	note := ""
	switch g.IntN(16) {
	case 0, 1:
		n.policy.Profiles, note = g.someProfiles(), "some profiles"
	case 2:
		n.policy.WholeGPUsFirst, note = true, "whole GPUs first"
	case 3:
		n.policy.NoShares, note = true, "no shares"
	case 4:
		n.policy.Sharing.MaxShares, note = 2, "two shares at most"
	case 5:
		n.policy.Sharing.Replicas, note = 3, "replicas"
	default:
		return n
	}
	n.notes = []string{note}
	return n
}

func (g *generator) someProfiles() []string {
	return pick(g.dice, []string{"1g.*"}, []string{"1g.10gb", "3g.40gb", "2g.12gb"}, []string{"2g.*", "4g.*", "7g.*"})
}

// reconfigure changes a node under its running pods.
func (g *generator) reconfigure(n *node) {
	switch g.IntN(16) {
	case 0:
		n.policy.Profiles, n.notes = g.someProfiles(), append(n.notes, "profiles changed")
	case 1:
		model := g.cluster.Model(n.name)
		d := pick(g.dice, model.Devices...)
		n.policy.NotReady, n.notes = map[string]string{d.GPUUUID: "Testing"}, append(n.notes, "a tainted GPU")
	default:
		return
	}
	g.cluster.SetPolicy(n.name, n.policy)
}

func (g *generator) zone() string { return pick(g.dice, "east", "west") }

func (g *generator) app() string { return pick(g.dice, "chat", "train", "index") }

func (g *generator) term(app string) term {
	return term{app, pick(g.dice, corev1.LabelHostname, corev1.LabelHostname, corev1.LabelTopologyZone)}
}

// fill gives each GPU of a node something to do, and then adds pods at random.
func (g *generator) fill(n *node) {
	pods := n.gpus + g.IntN(maxPodsPerNode-n.gpus+1)
	for try := 0; try < 2*pods && len(g.podsOn(n)) < pods; try++ {
		p := g.runningPod(n)
		var allowed plantest.Allowed
		if p.kind != severalGPUs && p.extended < 2 {
			// Pods that have ended left partitions at other places than the first.
			first, last := try%n.gpus, pick(g.dice, 7, 7, 4, 2, 0)
			allowed = func(gpu int, d devicemodel.Device) bool {
				return gpu == first && (d.Partition == nil || d.Partition.Start <= last)
			}
		}
		w := g.clone()
		w.addPod(p)
		// Taints come after pods, too.
		tainted, cordoned := n.tainted, n.cordoned
		n.tainted, n.cordoned = false, false
		if w = w.placing(p.name, n, allowed); w != nil {
			g.world = w
		}
		n.tainted, n.cordoned = tainted, cordoned
	}
}

func (g *generator) newPod(name string, a ask) pod {
	p := pod{
		name: name, namespace: pick(g.dice, "team", "team", "team", "other"), app: g.app(), ask: a,
		cpu: pick(g.dice, 0, 1, 1, 2, 4), memory: pick(g.dice, 1, 2, 4, 8), age: time.Duration(1+g.IntN(6)) * time.Hour,
		port: g.percent(g.rules / 2), tolerates: g.percent(50),
	}
	if g.percent(g.rules) {
		p.zone = g.zone()
	}
	if g.percent(g.rules) {
		p.avoids = g.term(g.app())
	}
	return p
}

func (g *generator) runningPod(n *node) pod {
	kind := pick(g.dice, g.kinds...)
	if g.percent(30) {
		kind = pick(g.dice, noGPU, noGPU, noGPU, wholeGPU, severalGPUs, extendedGPUs, computeShare, partitionShare, firstAvailable, twoRequests, adminAccess)
	}
	g.made++
	p := g.newPod(fmt.Sprint("pod-", g.made), g.ask(kind, n.product, 0))
	p.priority, p.terminating = pick(g.dice, g.priorities...), g.percent(3)
	if kind == noGPU {
		p.cpu, p.memory = 2*p.cpu, 2*p.memory
	}
	if g.percent(2 * g.pinned) {
		p.owner = pick(g.dice, plantest.NoOwner, "Job", "DaemonSet")
	}
	if g.percent(g.pinned) {
		p.annotation = pick(g.dice, "karpenter.sh/do-not-disrupt", "cluster-autoscaler.kubernetes.io/safe-to-evict")
	}
	sharing := g.podsThat(func(other pod) bool { return other.on == n && other.sharedClaim != "" })
	if len(sharing) > 0 && g.percent(50) {
		p.join(sharing[0])
	} else if p.wants != nil && g.percent(5) {
		p.sharedClaim = "claim-of-" + p.name
	}
	return p
}

// join makes a pod use the claim of another.
func (p *pod) join(other pod) {
	p.namespace, p.ask, p.sharedClaim = other.namespace, other.ask, other.sharedClaim
}

func (g *generator) urgentPod(try int) pod {
	kind := pick(g.dice, wholeGPU, wholeGPU, severalGPUs, extendedGPUs, extendedGPUs, share, share, computeShare,
		partition, partition, partition, partitionShare, firstAvailable, twoRequests, adminAccess, noGPU)
	p := g.newPod(urgent, g.ask(kind, pick(g.dice, g.nodes...).product, 2))
	p.priority, p.neverPreempts = pick[int32](g.dice, 0, 10, 100, 100, 1000, 1000, 2000, 2000), g.percent(3)
	if g.percent(15 + 5*try) {
		p.cpu, p.memory = pick(g.dice, 4, 6, 8, 14), pick(g.dice, 8, 16, 28)
	}
	// The first pod of an app with affinity to itself may go anywhere, which the model leaves out.
	if app := g.app(); g.percent(2*g.rules) && app != p.app {
		p.needs = g.term(app)
	}
	p.spreads = g.percent(g.rules)
	if sharing := g.podsThat(func(other pod) bool { return other.sharedClaim != "" }); len(sharing) > 0 && g.percent(10) {
		p.join(sharing[0])
	}
	return p
}

// ask returns something of a kind for a product. The smallest sizes are skipped.
func (g *generator) ask(kind, product string, skip int) ask {
	sizes, profiles := []int{4, 6, 8, 12, 16, 20}, []string{"1g.6gb", "1g.6gb", "1g.6gb+me", "1g.6gb", "2g.12gb", "2g.12gb", "4g.24gb"}
	if product == plantest.H100 {
		sizes = []int{10, 10, 20, 30, 40, 60}
		profiles = []string{"1g.10gb", "1g.10gb", "1g.10gb", "1g.10gb+me", "1g.20gb", "2g.20gb", "2g.20gb", "3g.40gb", "3g.40gb", "4g.40gb", "7g.80gb"}
	}
	aShare, aPartition := shareAsk(pick(g.dice, sizes[skip:]...)), partitionAsk(pick(g.dice, profiles[skip:]...))
	a := ask{kind: kind}
	switch kind {
	case wholeGPU:
		return wholeAsk(1)
	case severalGPUs:
		return wholeAsk(pick(g.dice, 2, 2, 3))
	case share:
		// One size of each product spreads.
		if aShare.detail == "6Gi" || aShare.detail == "30Gi" {
			aShare.wants = plantest.SpreadShare(aShare.detail)
			aShare.detail += ", spread"
		}
		return aShare
	case partition:
		return aPartition
	case extendedGPUs:
		a.extended = pick(g.dice, 1, 1, 1, 2)
		a.detail = fmt.Sprint(a.extended)
	case adminAccess:
		a.wants = plantest.AdminAccess()
	case computeShare:
		percent := pick[int64](g.dice, 25, 50, 75)
		a.wants, a.detail = plantest.Share("4Gi"), fmt.Sprint("4Gi, ", percent, " %")
		a.wants[0].Exactly.Capacity.Requests[devicemodel.CapacityComputePercent] = *resource.NewQuantity(percent, resource.DecimalSI)
	case partitionShare:
		a.detail = pick(g.dice, "2Gi", "4Gi", "11Gi")
		a.wants = plantest.Partition("")
		a.wants[0].Exactly.Selectors = nil
		a.wants[0].Exactly.Capacity = &resourceapi.CapacityRequirements{
			Requests: map[resourceapi.QualifiedName]resource.Quantity{devicemodel.CapacityMemory: resource.MustParse(a.detail)},
		}
	case firstAvailable:
		first, second := pick(g.dice, wholeAsk(1), wholeAsk(2), aPartition), pick(g.dice, aShare, aPartition)
		a.wants, a.detail = plantest.FirstAvailable(first.wants, second.wants), fmt.Sprintf("(%s %s, or %s %s)", first.kind, first.detail, second.kind, second.detail)
	case twoRequests:
		first, second := pick(g.dice, aShare, aPartition), pick(g.dice, wholeAsk(1), aShare, aPartition)
		a.wants, a.detail = plantest.All(first.wants, second.wants), fmt.Sprintf("(%s %s, and %s %s)", first.kind, first.detail, second.kind, second.detail)
	}
	return a
}
