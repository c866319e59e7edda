package simulate_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// puzzle is a small input in terms of its own, for which every assignment of pods can be tried.
type puzzle struct {
	offers []offer
	// nodes exist already, and cost nothing.
	nodes []offer
	// tasks are in kube-scheduler's order.
	tasks []task
	// gpuLimit is the pool's, 0 for none. cards counts the network cards of each zone.
	gpuLimit int
	cards    map[string]int
}

type offer struct {
	gpus          int
	product, zone string
	price         float64
	// reserved is how many nodes there are, 0 for any number.
	reserved int
}

type task struct {
	app, product, zone string
	gpus               int
	priority           int32
	card               bool
	// Pods of an app spread by a key with a skew; with a skew of 0 they repel each other.
	key  string
	skew int
}

// seat is a node with its tasks.
type seat struct {
	offer
	exists bool
	tasks  []task
}

// score is the priorities of the tasks without a node, the highest first, and the price.
type score struct {
	missed []int32
	price  float64
}

func (s score) compare(other score) int {
	return cmp.Or(slices.Compare(s.missed, other.missed), cmp.Compare(math.Round(s.price*100), math.Round(other.price*100)))
}

func (o offer) suits(t task) bool {
	return t.gpus <= o.gpus && cmp.Or(t.product, o.product) == o.product && cmp.Or(t.zone, o.zone) == o.zone
}

// takes says whether a seat has room for one more task, by all rules but spread over zones.
func (p *puzzle) takes(seats []seat, i int, t task) bool {
	gpus, cards, onHost, inZone := t.gpus, 0, 0, 0
	for j, s := range seats {
		for _, other := range s.tasks {
			if j == i {
				gpus += other.gpus
			}
			if s.zone == seats[i].zone && other.card {
				cards++
			}
			if j == i && other.app == t.app {
				onHost++
			}
			if s.zone == seats[i].zone && other.app == t.app {
				inZone++
			}
		}
	}
	return seats[i].suits(t) && gpus <= seats[i].gpus && (!t.card || cards < p.cards[seats[i].zone]) &&
		(t.key != corev1.LabelHostname || onHost < max(1, t.skew)) && (t.key != zone || t.skew > 0 || inZone == 0)
}

// affords says whether the reservations and the pool's limit allow the seats.
func (p *puzzle) affords(seats []seat) bool {
	gpus, taken := 0, map[offer]int{}
	for _, s := range seats[len(p.nodes):] {
		gpus += s.gpus
		if taken[s.offer]++; s.reserved > 0 && taken[s.offer] > s.reserved {
			return false
		}
	}
	return p.gpuLimit == 0 || gpus <= p.gpuLimit
}

// spreadHolds checks the skew over the zones in which a task could get a node.
func (p *puzzle) spreadHolds(seats []seat) bool {
	for _, t := range p.tasks {
		if t.key != zone || t.skew == 0 {
			continue
		}
		var counts []int
		for _, z := range []string{"a", "b", "c"} {
			if !slices.ContainsFunc(p.offers, func(o offer) bool { return o.zone == z && o.suits(t) }) {
				continue
			}
			n := 0
			for _, s := range seats {
				for _, other := range s.tasks {
					if s.zone == z && other.app == t.app {
						n++
					}
				}
			}
			counts = append(counts, n)
		}
		if len(counts) > 0 && slices.Max(counts)-slices.Min(counts) > t.skew {
			return false
		}
	}
	return true
}

func (p *puzzle) emptySeats() (seats []seat) {
	for _, node := range p.nodes {
		seats = append(seats, seat{offer: node, exists: true})
	}
	return seats
}

// optimum tries every assignment. With policy predict, a task that fits on a node that exists goes to one.
func (p *puzzle) optimum(policy allocator.Policy) score {
	best := score{missed: []int32{math.MaxInt32}}
	// last is the seat of the task before.
	var try func(next, last int, seats []seat, sofar score)
	try = func(next, last int, seats []seat, sofar score) {
		if sofar.compare(best) >= 0 {
			return
		}
		if next == len(p.tasks) {
			if p.spreadHolds(seats) {
				best = score{slices.Clone(sofar.missed), sofar.price}
			}
			return
		}
		t, bound := p.tasks[next], false
		if next == 0 || t != p.tasks[next-1] || len(p.nodes) > 0 {
			last = 0 // Otherwise the two could change places, so one order is enough.
		}
		put := func(seats []seat, i int, price float64) bool {
			if i < last || !p.takes(seats, i, t) {
				return false
			}
			seats = slices.Clone(seats)
			seats[i].tasks = append(slices.Clip(seats[i].tasks), t)
			try(next+1, i, seats, score{sofar.missed, sofar.price + price})
			return true
		}
		for i := range seats {
			if !seats[i].exists && bound {
				return
			}
			bound = put(seats, i, 0) && seats[i].exists && policy == allocator.Predict || bound
		}
		if bound {
			return
		}
		for _, o := range p.offers {
			if more := append(slices.Clip(seats), seat{offer: o}); p.affords(more) {
				put(more, len(seats), o.price)
			}
		}
		try(next+1, math.MaxInt, seats, score{append(slices.Clip(sofar.missed), t.priority), sofar.price})
	}
	try(0, 0, p.emptySeats(), score{})
	return best
}

func (o offer) typeName() string { return fmt.Sprint(o.product, "-", o.gpus) }

func attributeIs(name, value string) string {
	return `device.attributes["` + driver + `"].?` + name + `.orValue("") == "` + value + `"`
}

// input writes the puzzle in the planner's terms. Pod i is called by its number.
func (p *puzzle) input(t *testing.T) *simulate.Input {
	in := newInput()
	var pool *simulate.NodePool
	if p.gpuLimit > 0 {
		pool = &simulate.NodePool{Name: "pool", Limits: corev1.ResourceList{simulate.ResourceGPUs: *resource.NewQuantity(int64(p.gpuLimit), resource.DecimalSI)}}
	}
	types := map[string]*simulate.InstanceType{}
	for _, o := range p.offers {
		it := types[o.typeName()]
		if it == nil {
			it = machine(o.typeName(), 0, "", gpus(o.gpus, "model="+o.product, "kind=gpu")...)
			it.Pool, it.Capacity = pool, corev1.ResourceList{simulate.ResourceGPUs: *resource.NewQuantity(int64(o.gpus), resource.DecimalSI)}
			types[o.typeName()], in.InstanceTypes = it, append(in.InstanceTypes, it)
		}
		offering := simulate.Offering{Zone: o.zone, CapacityType: "on-demand", Price: &o.price}
		if o.reserved > 0 {
			offering.CapacityType, offering.Reservation, offering.Count = "reserved", "r-"+o.zone, &o.reserved
		}
		it.Offerings = append(it.Offerings, offering)
	}
	for i, node := range p.nodes {
		addNode(in, fmt.Sprint("node-", i), "", gpus(node.gpus, "model="+node.product, "kind=gpu")...).Labels[zone] = node.zone
	}
	for _, z := range []string{"a", "b", "c"} {
		if n := p.cards[z]; n > 0 {
			slice := poolSlice("cards-"+z, "cards-"+z, gpus(n, "kind=card")...)
			slice.Spec.NodeSelector = onlyOn(zone, z)
			in.Slices = append(in.Slices, slice)
		}
	}
	for i, task := range p.tasks {
		task.addTo(t, in, fmt.Sprint(i))
	}
	return in
}

func (task task) addTo(t *testing.T, in *simulate.Input, name string) {
	wanted := []resourceapi.DeviceRequest{request(int64(task.gpus), attributeIs("kind", "gpu"))}
	if task.product != "" {
		wanted[0] = request(int64(task.gpus), attributeIs("model", task.product))
	}
	if task.card {
		wanted = append(wanted, resourceapi.DeviceRequest{Name: "card", Exactly: request(1, attributeIs("kind", "card")).Exactly})
	}
	addTemplate(in, name, wanted...)
	pod := addPod(in, name, "template:"+name)
	pod.Labels, pod.Spec.Priority = map[string]string{"app": task.app}, &task.priority
	if task.zone != "" {
		pod.Spec.NodeSelector = map[string]string{zone: task.zone}
	}
	rule := fmt.Sprintf("labelSelector: {matchLabels: {app: %s}}, topologyKey: %s", task.app, task.key)
	switch {
	case task.skew > 0:
		set(t, &pod.Spec, fmt.Sprintf("topologySpreadConstraints: [{%s, whenUnsatisfiable: DoNotSchedule, maxSkew: %d}]", rule, task.skew))
	case task.key != "":
		set(t, &pod.Spec, "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{"+rule+"}]}}")
	}
}

// scoreOf checks a plan by the puzzle's rules, and returns its score.
func (p *puzzle) scoreOf(t *testing.T, plan *simulate.Plan) (s score) {
	t.Helper()
	seats := p.emptySeats()
	fill := func(i int, pods []simulate.Pod) {
		for _, pod := range pods {
			task := p.tasks[pod.Name[0]-'0']
			if !p.takes(seats, i, task) {
				t.Fatalf("pod %s does not fit in %+v:\n%s", pod.Name, *p, strings.Join(outline(plan), "\n"))
			}
			seats[i].tasks = append(seats[i].tasks, task)
		}
	}
	for _, node := range plan.Nodes {
		fill(int(node.Name[len("node-")]-'0'), node.Pods)
	}
	for _, claim := range plan.NodeClaims {
		o := p.offers[slices.IndexFunc(p.offers, func(o offer) bool {
			return o.typeName() == claim.InstanceType && o.zone == claim.Labels[zone] && (o.reserved > 0) == (claim.Reservation != "")
		})]
		seats, s.price = append(seats, seat{offer: o}), s.price+o.price
		fill(len(seats)-1, claim.Pods)
	}
	if !p.affords(seats) || !p.spreadHolds(seats) {
		t.Fatalf("the plan breaks a limit or the spread of %+v:\n%s", *p, strings.Join(outline(plan), "\n"))
	}
	for _, pod := range plan.NotPlaced {
		s.missed = append(s.missed, pod.Priority)
	}
	return s
}

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// addOffers adds types of one product in most of the zones. Large ones cost 70 to 110 % of small ones for a GPU.
func (p *puzzle) addOffers(r *rand.Rand, product string, price float64, zones []string, sizes ...int) {
	for _, size := range sizes {
		perGPU := price * oneOf(r, 0.7, 0.8, 0.9, 1, 1.1)
		for _, z := range zones {
			if r.IntN(6) > 0 {
				p.offers = append(p.offers, offer{gpus: size, product: product, zone: z, price: math.Round(100*perGPU*float64(size)*oneOf(r, 1, 1, 1.1)) / 100})
			}
		}
	}
}

// spreadPuzzle has one or two apps that spread or repel, by zone or host.
func spreadPuzzle(r *rand.Rand) *puzzle {
	p := &puzzle{}
	p.addOffers(r, "l4", 1.3, []string{"a", "b", "c"}[:2+r.IntN(2)], oneOf(r, []int{1, 4}, []int{1, 2, 4}, []int{2, 8}, []int{1, 4, 8})...)
	pods := 4 + r.IntN(4)
	for _, app := range []string{"first", "second"} {
		t := oneOf(r, task{key: zone, skew: 1}, task{key: zone, skew: 1}, task{key: zone, skew: 2}, task{key: zone},
			task{key: corev1.LabelHostname, skew: 2}, task{key: corev1.LabelHostname}, task{})
		t.app, t.gpus = app, oneOf(r, 1, 1, 2)
		n := pods - len(p.tasks)
		if app == "first" {
			n = min(n, 2+r.IntN(6))
		}
		p.tasks = append(p.tasks, slices.Repeat([]task{t}, n)...)
	}
	return p
}

// scarcePuzzle has pods that can go anywhere, pods that cannot, and something that is scarce.
func scarcePuzzle(r *rand.Rand) *puzzle {
	p, zones := &puzzle{}, []string{"a", "b", "c"}
	p.addOffers(r, "l4", 1.3, zones[:2], oneOf(r, []int{1}, []int{1, 2}, []int{1, 4})...)
	scarce := r.IntN(4)
	switch scarce {
	case 0:
		for _, z := range zones[r.IntN(3):] {
			p.offers = append(p.offers, offer{gpus: oneOf(r, 1, 2), product: oneOf(r, "l4", "h100"), zone: z, reserved: 1 + r.IntN(2)})
		}
	case 1:
		p.addOffers(r, "h100", 5, zones[1:], 2)
		p.gpuLimit = 3 + r.IntN(5)
	case 2:
		p.cards = map[string]int{"a": 1 + r.IntN(2), "b": 1 + r.IntN(2)}
	case 3:
		for range 2 + r.IntN(2) {
			p.nodes = append(p.nodes, offer{gpus: oneOf(r, 1, 2), product: oneOf(r, "l4", "h100"), zone: oneOf(r, zones...)})
		}
	}
	mixed := r.IntN(3) == 0
	for range 3 + r.IntN(4) {
		t := task{app: "any", gpus: oneOf(r, 1, 1, 1, 2), zone: oneOf(r, "", "", "", "a", "b", "c"), product: oneOf(r, "", "", "", "h100"), card: scarce == 2 && r.IntN(3) > 0}
		if mixed {
			t.priority = r.Int32N(2)
		}
		p.tasks = append(p.tasks, t)
	}
	slices.SortStableFunc(p.tasks, func(a, b task) int { return cmp.Compare(b.priority, a.priority) })
	return p
}

// Plans are valid by an independent model, and seldom worse than the best of all assignments.
func TestPlansAreNearTheOptimum(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	const cases = 300
	for name, generate := range map[string]func(*rand.Rand) *puzzle{"spread": spreadPuzzle, "scarce": scarcePuzzle} {
		for _, policy := range []allocator.Policy{allocator.Predict, allocator.BestFit} {
			t.Run(name+"/"+string(policy), func(t *testing.T) {
				fewerPods, dearer, sum, worst := 0, 0, 0.0, 0.0
				for seed := range uint64(cases) {
					p := generate(rand.New(rand.NewPCG(seed, 2)))
					plan := makePlan(t, p.input(t), policy)
					got, want := p.scoreOf(t, plan), p.optimum(policy)
					switch order := got.compare(want); {
					case order == 0:
						continue
					case order < 0:
						t.Fatalf("seed %d: %v is better than kube-scheduler allows, %v: %+v", seed, got, want, *p)
					case !slices.Equal(got.missed, want.missed):
						fewerPods++
					default:
						excess := (got.price - want.price) / got.price
						dearer, sum, worst = dearer+1, sum+excess, max(worst, excess)
					}
				}
				t.Logf("of %d plans, %d place fewer pods than they could and %d are dearer; %.2f %% of a price is too much on average, %.0f %% at worst",
					cases, fewerPods, dearer, 100*sum/cases, 100*worst)
				if fewerPods > cases/100 || sum/cases > 0.005 {
					t.Error("that is too many, or too much")
				}
			})
		}
	}
}
