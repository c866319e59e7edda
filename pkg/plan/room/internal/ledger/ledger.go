// Package ledger puts the devices of a node into numbers: what is left of each counter and capacity,
// which pods hold the rest, and what each device would take for a request.
//
// A ledger is a relaxation. What it cannot express it leaves out, so that a pod which does not fit in
// the ledger does not fit on the node, and only the planner can say that one does. In return it is
// cheap: nodes with equal hardware share their devices, and a selector is evaluated once for all
// devices that are alike.
package ledger

import (
	"cmp"
	"hash/maphash"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/internal/deviceset"
	"apportion.dev/apportion/internal/natural"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/withdrawn"
)

// Book makes the ledgers of a trial's nodes.
type Book struct {
	trial    *simulate.Trial
	restorer *withdrawn.Restorer
	seed     maphash.Seed
	kinds    map[uint64]*kind
	layouts  map[layoutKey]*layout
	// nodes are the ledgers of nodes as they are in the input.
	nodes map[string]*Node
	// asks are by their protobuf form, and shared is nil until an ask needs it.
	asks   map[string]*ask
	shared *layout
	// entries are the holds of the node that is being read.
	entries []stockHold
}

// NewBook does no work yet.
func NewBook(trial *simulate.Trial) *Book {
	return &Book{
		trial: trial, restorer: withdrawn.New(nil), seed: maphash.MakeSeed(),
		kinds: map[uint64]*kind{}, layouts: map[layoutKey]*layout{}, nodes: map[string]*Node{}, asks: map[string]*ask{},
	}
}

// Node is the ledger of one node. It must not be changed. A stock is one counter of a counter set, one
// capacity of a device, or a device itself.
type Node struct {
	Name string
	// Pods are in the order in which they are best to end: lowest priority first, then latest start.
	Pods []Pod
	// Left is by the numbers of the stocks.
	Left []float64

	book  *Book
	pools []*pool
	// holds are in the order of their stocks, and firstHold has the position of each stock's first.
	holds     []Hold
	firstHold []int32
	// held says of each device whether claims hold anything of it.
	held []bool
	// requests are made when they are first needed.
	requests map[*request]*Request
}

// Pod is a pod on a node.
type Pod struct {
	*corev1.Pod
	Priority int32
	// Start is in nanoseconds. A pod that has not started is the latest, as in kube-scheduler.
	Start int64
	// Frees is what its claims hold of the stocks of devices, in their order. Plain says that this is
	// all that they hold, and that no other pod uses them.
	Frees []Take
	Plain bool
}

// Take is an amount of a stock.
type Take struct {
	Stock  int32
	Amount float64
}

// Hold is an amount that comes back once some pods have all ended.
type Hold struct {
	Amount float64
	Pods   []int32
	// Device is, for the counters of a shared device, that device: one more share keeps them taken.
	// Otherwise it is [NoDevice].
	Device int32
}

type stockHold struct {
	stock int32
	Hold
}

// NoDevice is the number of no device.
const NoDevice = -1

// pool is a pool of a node. Its devices and stocks are numbered from firstDevice and firstStock.
type pool struct {
	*layout
	name string
	// sets are the names of its counter sets.
	sets                    []string
	firstDevice, firstStock int32
	// free is the volume that no claim holds, and volumes is what each pod holds.
	free    float64
	volumes []float64
	// byName is nil until a device's own attributes are needed.
	byName map[string]*resourceapi.Device
}

// Node returns the ledger of a node as it is now.
func (b *Book) Node(name string) *Node {
	changed := b.trial.Changed(name)
	if known := b.nodes[name]; known != nil && !changed {
		return known
	}
	n := &Node{Name: name, book: b, requests: map[*request]*Request{}}
	n.readPods()
	claims := b.trial.Claims(name)
	for _, published := range deviceset.Pools(b.trial.Published(name)) {
		p := b.pool(name, published, claims)
		p.firstDevice, p.firstStock, p.free, p.volumes = int32(len(n.held)), int32(len(n.Left)), p.units, make([]float64, len(n.Pods))
		n.pools, n.Left, n.held = append(n.pools, p), append(n.Left, p.totals...), append(n.held, make([]bool, len(p.devices))...)
	}
	b.entries = b.entries[:0]
	n.readClaims(claims)
	n.sortHolds(b.entries)
	if !changed {
		b.nodes[name] = n
	}
	return n
}

func (n *Node) readPods() {
	pods := n.book.trial.Pods(n.Name)
	n.Pods = make([]Pod, len(pods))
	for i, pod := range pods {
		n.Pods[i] = Pod{Pod: pod, Priority: corehelpers.PodPriority(pod), Start: math.MaxInt64, Plain: true}
		if start := pod.Status.StartTime; start != nil {
			n.Pods[i].Start = start.UnixNano()
		}
	}
	slices.SortFunc(n.Pods, func(a, b Pod) int {
		if order := cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(b.Start, a.Start)); order != 0 {
			return order
		}
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), natural.Compare(a.Name, b.Name))
	})
}

// holders are the pods that must all end before a claim or a device is free.
type holders struct {
	pods []int32
	// others says that there are more consumers than pods of the node.
	others bool
}

func (n *Node) readClaims(claims []*resourceapi.ResourceClaim) {
	numbers := make(map[types.UID]int32, len(n.Pods))
	for i := range n.Pods {
		numbers[n.Pods[i].UID] = int32(i)
	}
	var order []int32
	ofDevice := make(map[int32]holders, len(claims))
	for _, claim := range claims {
		by := holdersOf(claim, numbers)
		plain := !by.others && len(by.pods) == 1
		for i := range claim.Status.Allocation.Devices.Results {
			result := &claim.Status.Allocation.Devices.Results[i]
			if ptr.Deref(result.AdminAccess, false) {
				continue
			}
			p, d := n.find(result)
			if plain = plain && d != nil && d.kind.simple; d == nil {
				continue
			}
			number := p.firstDevice + d.number
			if !n.held[number] {
				order, n.held[number] = append(order, number), true
			}
			ofDevice[number] = holders{append(ofDevice[number].pods, by.pods...), ofDevice[number].others || by.others}
			n.holdDevice(p, d, result, by)
		}
		for _, pod := range by.pods {
			n.Pods[pod].Plain = n.Pods[pod].Plain && plain
		}
	}
	for _, number := range order {
		n.holdCounters(number, ofDevice[number])
	}
	for i := range n.Pods {
		n.Pods[i].Frees = summed(n.Pods[i].Frees)
	}
}

func holdersOf(claim *resourceapi.ResourceClaim, numbers map[types.UID]int32) holders {
	by := holders{others: len(claim.Status.ReservedFor) == 0}
	for _, consumer := range claim.Status.ReservedFor {
		if pod, here := numbers[consumer.UID]; here {
			by.pods = append(by.pods, pod)
		} else {
			by.others = true
		}
	}
	return by
}

// find returns the device of an allocation, nil if the ledger lacks it.
func (n *Node) find(result *resourceapi.DeviceRequestAllocationResult) (*pool, *device) {
	for _, p := range n.pools {
		if p.driver == result.Driver && p.name == result.Pool {
			return p, p.find(result.Device)
		}
	}
	return nil, nil
}

// device returns the device with a number.
func (n *Node) device(number int32) (*pool, *device) {
	p := n.pools[slices.IndexFunc(n.pools, func(p *pool) bool { return int(number-p.firstDevice) < len(p.devices) })]
	return p, &p.devices[number-p.firstDevice]
}

// holdDevice enters what one allocation takes of a device and its capacities.
func (n *Node) holdDevice(p *pool, d *device, result *resourceapi.DeviceRequestAllocationResult, by holders) {
	takes, volume := []Take{{Amount: 1}}, d.kind.volume
	if result.ShareID != nil {
		takes, volume = d.kind.share(result.ConsumedCapacity)
		takes[0].Amount = 0
	}
	for i := range takes {
		takes[i].Stock += p.firstStock + d.own
		n.hold(takes[i], by, NoDevice)
	}
	p.free -= volume
	for _, pod := range by.pods {
		p.volumes[pod] += volume
		n.Pods[pod].Frees = append(n.Pods[pod].Frees, takes...)
	}
}

// holdCounters enters what a device consumes, once for all its claims.
func (n *Node) holdCounters(number int32, by holders) {
	p, d := n.device(number)
	slices.Sort(by.pods)
	by.pods = slices.Compact(by.pods)
	if !d.kind.shared {
		number = NoDevice
	}
	for _, take := range d.kind.counters {
		take.Stock += p.firstStock + d.counters
		n.hold(take, by, number)
	}
}

func (n *Node) hold(take Take, by holders, device int32) {
	n.Left[take.Stock] -= take.Amount
	if take.Amount > 0 && !by.others {
		n.book.entries = append(n.book.entries, stockHold{take.Stock, Hold{take.Amount, by.pods, device}})
	}
}

func (n *Node) sortHolds(entries []stockHold) {
	n.holds, n.firstHold = make([]Hold, len(entries)), make([]int32, len(n.Left)+1)
	for _, e := range entries {
		n.firstHold[e.stock]++
	}
	for i := range n.Left {
		n.firstHold[i+1] += n.firstHold[i]
	}
	for _, e := range slices.Backward(entries) {
		n.firstHold[e.stock]--
		n.holds[n.firstHold[e.stock]] = e.Hold
	}
}

// Holds returns those of a stock that the node's pods can end.
func (n *Node) Holds(stock int32) []Hold { return n.holds[n.firstHold[stock]:n.firstHold[stock+1]] }

// summed sorts takes by stock, and adds up those of the same.
func summed(takes []Take) []Take {
	slices.SortFunc(takes, func(a, b Take) int { return cmp.Compare(a.Stock, b.Stock) })
	sums := takes[:0]
	for _, take := range takes {
		if last := len(sums) - 1; last >= 0 && sums[last].Stock == take.Stock {
			sums[last].Amount += take.Amount
		} else {
			sums = append(sums, take)
		}
	}
	return sums
}

// Covers says whether a pod frees all that another does.
func (p *Pod) Covers(other *Pod) bool {
	own := p.Frees
	for _, take := range other.Frees {
		for len(own) > 0 && own[0].Stock < take.Stock {
			own = own[1:]
		}
		if len(own) == 0 || own[0].Stock != take.Stock || own[0].Amount < take.Amount {
			return false
		}
	}
	return p.Plain && other.Plain
}
