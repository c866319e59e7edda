// Package ledger puts the devices of a node into numbers: what is left of each counter and capacity,
// which pods hold the rest, and what each device would take for a request.
//
// A ledger is a relaxation. What it cannot express it leaves out, so that a pod which does not fit in
// the ledger does not fit on the node, and only the planner can say that one does. In return it is
// cheap: nodes with equal hardware share their devices, and a selector is evaluated once for all
// devices that are alike.
//
// Everything that can run out is a resource with a number: each counter of a counter set, each capacity
// of a device, and the device itself. A GPU with two shares of 30Gi, for example, has used all of its
// counters once, and 60Gi of its capacity "memory". Each share gives back its 30Gi when its pod ends,
// and the counters come back when both have.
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

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/withdrawn"
	"apportion.dev/apportion/pkg/util/natural"
)

// Reader makes the ledgers of a trial's nodes.
type Reader struct {
	trial    *simulate.Trial
	restorer *withdrawn.Restorer
	seed     maphash.Seed
	// deviceTypes and layouts are by content and have nothing that claims hold, so they are always valid.
	deviceTypes map[uint64]*deviceType
	layouts     map[layoutKey]*layout
	// nodes are the ledgers of nodes as they are in the input. One is valid whenever the trial has no
	// change to its node, also after an undo.
	nodes map[string]*Node
	// subrequests are by their protobuf form, and shared is nil until a subrequest needs it.
	subrequests map[string]*subrequest
	shared      *layout
	// entries are the allocations of the node that is being read.
	entries []resourceAllocation
}

// NewReader does no work yet.
func NewReader(trial *simulate.Trial) *Reader {
	return &Reader{
		trial: trial, restorer: withdrawn.New(nil), seed: maphash.MakeSeed(),
		deviceTypes: map[uint64]*deviceType{}, layouts: map[layoutKey]*layout{}, nodes: map[string]*Node{}, subrequests: map[string]*subrequest{},
	}
}

// Node is the ledger of one node. It must not be changed.
type Node struct {
	Name string
	// Pods are in the order in which they are best to end: lowest priority first, then latest start.
	Pods []Pod
	// Left is by the numbers of the resources.
	Left []float64

	reader *Reader
	pools  []*pool
	// allocations are in the order of their resources, and firstAllocation has the position of each resource's first.
	allocations     []Allocation
	firstAllocation []int32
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
	// Frees is what its claims hold of the resources of devices, in their order. Plain says that this is
	// all that they hold, and that no other pod uses them.
	Frees []Usage
	Plain bool
}

// Usage is an amount of a resource.
type Usage struct {
	Resource int32
	Amount   float64
}

// Allocation is an amount of a resource that is freed once some pods have all ended.
type Allocation struct {
	Amount float64
	Pods   []int32
	// Device is, for the counters of a shared device, that device: one more share keeps them taken.
	// Otherwise it is [NoDevice].
	Device int32
}

type resourceAllocation struct {
	resource int32
	Allocation
}

// NoDevice is the number of no device.
const NoDevice = -1

// pool is a pool of a node. Its devices and resources are numbered from firstDevice and firstResource.
type pool struct {
	*layout
	name string
	// sets are the names of its counter sets.
	sets                       []string
	firstDevice, firstResource int32
	// free is the fraction that no claim holds, and fractions is what each pod holds.
	free      float64
	fractions []float64
	// byName is nil until a device's own attributes are needed.
	byName map[string]*resourceapi.Device
}

// Node returns the ledger of a node as it is now.
func (b *Reader) Node(name string) *Node {
	changed := b.trial.Changed(name)
	if known := b.nodes[name]; known != nil && !changed {
		return known
	}
	n := &Node{Name: name, reader: b, requests: map[*request]*Request{}}
	n.readPods()
	claims := b.trial.Claims(name)
	for _, published := range deviceset.Pools(b.trial.Published(name)) {
		p := b.pool(name, published, claims)
		p.firstDevice, p.firstResource, p.free, p.fractions = int32(len(n.held)), int32(len(n.Left)), p.units, make([]float64, len(n.Pods))
		n.pools, n.Left, n.held = append(n.pools, p), append(n.Left, p.totals...), append(n.held, make([]bool, len(p.devices))...)
	}
	b.entries = b.entries[:0]
	n.readClaims(claims)
	n.sortAllocations(b.entries)
	if !changed {
		b.nodes[name] = n
	}
	return n
}

func (n *Node) readPods() {
	pods := n.reader.trial.Pods(n.Name)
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
			if plain = plain && d != nil && d.deviceType.simple; d == nil {
				continue
			}
			number := p.firstDevice + d.number
			if !n.held[number] {
				order, n.held[number] = append(order, number), true
			}
			ofDevice[number] = holders{append(ofDevice[number].pods, by.pods...), ofDevice[number].others || by.others}
			n.chargeDevice(p, d, result, by)
		}
		for _, pod := range by.pods {
			n.Pods[pod].Plain = n.Pods[pod].Plain && plain
		}
	}
	for _, number := range order {
		n.chargeCounters(number, ofDevice[number])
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

// chargeDevice enters what one allocation takes of a device and its capacities.
func (n *Node) chargeDevice(p *pool, d *device, result *resourceapi.DeviceRequestAllocationResult, by holders) {
	usages, fraction := []Usage{{Amount: 1}}, d.deviceType.fraction
	if result.ShareID != nil {
		usages, fraction = d.deviceType.share(result.ConsumedCapacity)
		// A share leaves the device itself to others. It keeps a claim for all of it away by its capacities.
		usages[0].Amount = 0
	}
	for i := range usages {
		usages[i].Resource += p.firstResource + d.own
		n.charge(usages[i], by, NoDevice)
	}
	p.free -= fraction
	for _, pod := range by.pods {
		p.fractions[pod] += fraction
		n.Pods[pod].Frees = append(n.Pods[pod].Frees, usages...)
	}
}

// chargeCounters enters what a device consumes, once for all its claims.
func (n *Node) chargeCounters(number int32, by holders) {
	p, d := n.device(number)
	slices.Sort(by.pods)
	by.pods = slices.Compact(by.pods)
	if !d.deviceType.shared {
		number = NoDevice
	}
	for _, usage := range d.deviceType.counters {
		usage.Resource += p.firstResource + d.counters
		n.charge(usage, by, number)
	}
}

// charge takes an amount off what is left. It can be freed only if all its consumers are pods of this node.
func (n *Node) charge(usage Usage, by holders, device int32) {
	n.Left[usage.Resource] -= usage.Amount
	if usage.Amount > 0 && !by.others {
		n.reader.entries = append(n.reader.entries, resourceAllocation{usage.Resource, Allocation{usage.Amount, by.pods, device}})
	}
}

// sortAllocations is a counting sort by resource that keeps the order within each.
func (n *Node) sortAllocations(entries []resourceAllocation) {
	n.allocations, n.firstAllocation = make([]Allocation, len(entries)), make([]int32, len(n.Left)+1)
	for _, e := range entries {
		n.firstAllocation[e.resource]++
	}
	for i := range n.Left {
		n.firstAllocation[i+1] += n.firstAllocation[i]
	}
	for _, e := range slices.Backward(entries) {
		n.firstAllocation[e.resource]--
		n.allocations[n.firstAllocation[e.resource]] = e.Allocation
	}
}

// Allocations returns those of a resource that the node's pods can end.
func (n *Node) Allocations(resource int32) []Allocation {
	return n.allocations[n.firstAllocation[resource]:n.firstAllocation[resource+1]]
}

// summed sorts usages by resource, and adds up those of the same.
func summed(usages []Usage) []Usage {
	slices.SortFunc(usages, func(a, b Usage) int { return cmp.Compare(a.Resource, b.Resource) })
	sums := usages[:0]
	for _, usage := range usages {
		if last := len(sums) - 1; last >= 0 && sums[last].Resource == usage.Resource {
			sums[last].Amount += usage.Amount
		} else {
			sums = append(sums, usage)
		}
	}
	return sums
}

// Covers says whether a pod frees all that another does.
func (p *Pod) Covers(other *Pod) bool {
	own := p.Frees
	for _, usage := range other.Frees {
		for len(own) > 0 && own[0].Resource < usage.Resource {
			own = own[1:]
		}
		if len(own) == 0 || own[0].Resource != usage.Resource || own[0].Amount < usage.Amount {
			return false
		}
	}
	return p.Plain && other.Plain
}
