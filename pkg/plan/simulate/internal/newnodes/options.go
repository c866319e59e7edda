// Package newnodes lists what a new node may be. Each instance type becomes one [Option] for each of its
// offerings and topology domains, and for each value of a label that decides which DaemonSets run. The
// pods of those DaemonSets take their part before any other pod. It does not know where pods go.
package newnodes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/util/natural"
)

// Option is one way to get a node: an instance type in one offering, and in one domain of each
// topology that pods care about. To the allocator it is an instance type of its own.
type Option struct {
	allocator.InstanceType
	Type     *model.InstanceType
	Offering model.Offering
	// Index is its position among all options, by preference.
	Index    int
	Hardware *snapshot.Hardware
	// Node has the taints, and the labels that can have only one value.
	Node    *corev1.Node
	Daemons *DaemonPods
	hints   []Hint
	// Foreign says why its cloud rules it out, empty if it does not.
	Foreign string
	// undecided are those of its absent labels that are in truth unknown.
	undecided map[string]bool
	// Room is what is left of a node after DaemonSet pods.
	Room    corev1.ResourceList
	Charges []QuotaCharge
	// estimate is 0 unless it counts.
	estimate float64
	// Site is a new node as a filter sees it.
	Site snapshot.Site
}

// lister makes the options of a snapshot.
type lister struct {
	*snapshot.Snapshot
	estimator  *demand.Estimator
	placer     *snapshot.DaemonPlacer
	onNewNodes map[daemonPodsKey]*DaemonPods
}

// List lists all options, preferred ones first. No pod may have been placed in the state.
func List(ctx context.Context, state *snapshot.State, clouds Clouds, estimator *demand.Estimator) (all []*Option, _ error) {
	l := &lister{state.Snapshot, estimator, state.Snapshot.NewDaemonPlacer(), map[daemonPodsKey]*DaemonPods{}}
	selected := l.selectedKeys()
	daemonKeys := l.daemonKeys(selected)
	for _, it := range l.Input.InstanceTypes {
		offerings := it.Offerings
		if len(offerings) == 0 {
			offerings = []model.Offering{{}}
		}
		for _, offering := range offerings {
			if offering.Price == nil && it.Price > 0 {
				offering.Price = &it.Price
			}
			for _, labels := range l.labelSets(it, offering, selected, daemonKeys) {
				variants, unknown := splitForDaemons(it, labels, daemonKeys)
				for _, labels := range variants {
					o := l.newOption(it, offering, labels)
					pods, err := l.onNewNode(ctx, o, unknown)
					if err != nil {
						return nil, err
					}
					o.Daemons, o.Templates, o.Room = pods, pods.templates, noderesources.LeftOver(it.Allocatable, pods.load.Requests)
					o.Site = snapshot.Site{Node: o.Node, Allocatable: o.Room, VolumeLimits: it.VolumeLimits, LabelRefusal: o.LabelRefusal, Daemons: pods.running}
					all = append(all, o)
				}
			}
		}
	}
	// An estimate cannot be compared with a price, which may be in any unit.
	if !slices.ContainsFunc(all, func(o *Option) bool { return o.Offering.Price != nil }) {
		for _, o := range all {
			o.estimate = o.Type.EstimatedCost
		}
	}
	slices.SortStableFunc(all, compareOptions)
	for i, o := range all {
		o.Index, o.Name = i, strconv.Itoa(i)
		o.hints, o.Foreign = l.hintsFor(o), clouds.foreign(o)
	}
	l.findResidents(state.Topology)
	return all, nil
}

func (l *lister) newOption(it *model.InstanceType, offering model.Offering, labels map[string][]string) *Option {
	o := &Option{Type: it, Offering: offering, Hardware: l.HardwareWith(it.Templates), Node: &corev1.Node{}}
	o.Labels, o.undecided = labels, undecidedAmong(it, labels)
	o.Node.Name, o.Node.Labels, o.Node.Spec.Taints = snapshot.NewNodeHostname, map[string]string{}, it.Taints
	for key, values := range labels {
		if len(values) == 1 {
			o.Node.Labels[key] = values[0]
		}
	}
	if offering.Count != nil {
		o.Charges = append(o.Charges, QuotaCharge{"reservation " + offering.Reservation + " of " + it.Name, 1, float64(*offering.Count)})
	}
	if it.Pool != nil {
		for _, name := range slices.Sorted(maps.Keys(it.Pool.Limits)) {
			quota := fmt.Sprintf("the limit of NodePool %s on %s", it.Pool.Name, name)
			o.Charges = append(o.Charges, QuotaCharge{quota, amount(it.Capacity[name]), amount(it.Pool.Limits[name])})
		}
	}
	return o
}

func amount(q resource.Quantity) float64 { return q.AsApproximateFloat64() }

// Pool is the zero value for a type without one.
func (o *Option) Pool() model.NodePool {
	if o.Type.Pool == nil {
		return model.NodePool{}
	}
	return *o.Type.Pool
}

// sizeOf is how much of a resource the nodes of a type have. A cloud that reserves more of it has no smaller nodes.
func sizeOf(it *model.InstanceType, name corev1.ResourceName) float64 {
	return max(amount(it.Capacity[name]), amount(it.Allocatable[name]))
}

// compareOptions orders by the pool's weight, then by price, then the smallest first: by devices,
// their memory, CPU and memory.
func compareOptions(a, b *Option) int {
	size := func(name corev1.ResourceName) int {
		return cmp.Compare(sizeOf(a.Type, name), sizeOf(b.Type, name))
	}
	return cmp.Or(
		cmp.Compare(b.Pool().Weight, a.Pool().Weight), cmp.Compare(a.Cost(), b.Cost()),
		cmp.Compare(len(a.Hardware.Devices.Units), len(b.Hardware.Devices.Units)), cmp.Compare(a.Hardware.Memory, b.Hardware.Memory),
		size(corev1.ResourceCPU), size(corev1.ResourceMemory), natural.Compare(a.Type.Name, b.Type.Name), cmp.Compare(a.Pool().Name, b.Pool().Name),
	)
}

// UnknownPrice is higher than any known price.
var UnknownPrice = math.Inf(1)

// Cost is what plans minimize: the price of its offering or, if nothing has a price, its type's estimate.
func (o *Option) Cost() float64 { return ptr.Deref(o.Offering.Price, cmp.Or(o.estimate, UnknownPrice)) }

// QuotaCharge is how much of a limited quantity one node takes.
type QuotaCharge struct {
	// Quota names the limit, for people.
	Quota        string
	Takes, Limit float64
}

// IsEstimate says that its cost is no price.
func (o *Option) IsEstimate() bool { return o.estimate > 0 }
