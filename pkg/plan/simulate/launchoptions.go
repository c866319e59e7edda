package simulate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/internal/natural"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
)

// launchOption is one way to get a node: an instance type in one offering, and in one domain of each
// topology that pods care about. To the allocator it is an instance type of its own.
type launchOption struct {
	allocator.InstanceType
	instanceType *InstanceType
	offering     Offering
	// index is its position among all options, by preference.
	index    int
	hardware *hardware
	// node has the taints, and the labels that can have only one value.
	node    *corev1.Node
	daemons *daemonPods
	hints   []hint
	// foreign says why its cloud rules it out, empty if it does not.
	foreign string
	// varying are the labels in which the options of its instance type differ.
	varying []string
	// undecided are those of its absent labels that are in truth unknown.
	undecided map[string]bool
	// room is what is left of a node after DaemonSet pods.
	room    corev1.ResourceList
	charges []quotaCharge
}

// hardware is the devices of all instance types that share one list of templates.
type hardware struct {
	templates []allocator.Template
	devices   *deviceset.Set
	memory    float64
}

// newNodeHostname stands for the name that a new node will have. It is neither a valid label value
// nor a valid name, so no selector can ask for it.
const newNodeHostname = "(new node)"

func (c *cluster) hardwareWith(templates []allocator.Template) *hardware {
	key := hardwareKey{length: len(templates)}
	if key.length > 0 {
		key.first = &templates[0]
	}
	if c.hardware[key] == nil {
		h := &hardware{templates: taintTemplates(templates, c.in.TaintRules)}
		h.devices = deviceset.New(deviceset.OfTemplates(h.templates))
		h.memory = h.devices.Memory()
		c.hardware[key] = h
	}
	return c.hardware[key]
}

type hardwareKey struct {
	first  *allocator.Template
	length int
}

// makeOptions lists all options, preferred ones first.
func (c *cluster) makeOptions(ctx context.Context, daemons *daemonPlacer) error {
	selected := c.selectedKeys()
	daemonKeys := c.daemonKeys(selected)
	for _, it := range c.in.InstanceTypes {
		offerings := it.Offerings
		if len(offerings) == 0 {
			offerings = []Offering{{}}
		}
		for _, offering := range offerings {
			if offering.Price == nil && it.Price > 0 {
				offering.Price = &it.Price
			}
			for _, labels := range c.labelSets(it, offering, selected, daemonKeys) {
				variants, unknown := splitForDaemons(it, labels, daemonKeys)
				for _, labels := range variants {
					o := c.newOption(it, offering, labels)
					pods, err := daemons.onNewNode(ctx, o, unknown)
					if err != nil {
						return err
					}
					o.daemons, o.Templates, o.room = pods, pods.templates, noderesources.LeftOver(it.Allocatable, pods.load.Requests)
					c.options = append(c.options, o)
				}
			}
		}
	}
	slices.SortStableFunc(c.options, compareOptions)
	c.siblings = map[*InstanceType][]*launchOption{}
	for i, o := range c.options {
		o.index, o.Name = i, strconv.Itoa(i)
		o.hints, o.foreign = c.hintsFor(o), c.foreign(o)
		c.siblings[o.instanceType] = append(c.siblings[o.instanceType], o)
	}
	for _, siblings := range c.siblings {
		varying := varyingLabels(siblings)
		for _, o := range siblings {
			o.varying = varying
		}
	}
	return nil
}

// varyingLabels returns the labels in which some options differ.
func varyingLabels(options []*launchOption) []string {
	keys := map[string]bool{}
	for _, o := range options[1:] {
		for _, labels := range []map[string]string{o.node.Labels, options[0].node.Labels} {
			for key := range labels {
				if o.valueOf(key) != options[0].valueOf(key) {
					keys[key] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(keys))
}

// valueOf is the one value of a label, or else a text that is no label value.
func (o *launchOption) valueOf(key string) string {
	if value, has := o.node.Labels[key]; has {
		return value
	}
	return "(absent)"
}

func (c *cluster) newOption(it *InstanceType, offering Offering, labels map[string][]string) *launchOption {
	o := &launchOption{instanceType: it, offering: offering, hardware: c.hardwareWith(it.Templates), node: &corev1.Node{}}
	o.Labels, o.undecided = labels, it.undecidedAmong(labels)
	o.node.Name, o.node.Labels, o.node.Spec.Taints = newNodeHostname, map[string]string{}, it.Taints
	for key, values := range labels {
		if len(values) == 1 {
			o.node.Labels[key] = values[0]
		}
	}
	if offering.Count != nil {
		o.charges = append(o.charges, quotaCharge{"reservation " + offering.Reservation + " of " + it.Name, 1, float64(*offering.Count)})
	}
	if it.Pool != nil {
		for _, name := range slices.Sorted(maps.Keys(it.Pool.Limits)) {
			quota := fmt.Sprintf("the limit of NodePool %s on %s", it.Pool.Name, name)
			o.charges = append(o.charges, quotaCharge{quota, amount(it.Capacity[name]), amount(it.Pool.Limits[name])})
		}
	}
	return o
}

func amount(q resource.Quantity) float64 { return q.AsApproximateFloat64() }

func (o *launchOption) pool() NodePool {
	if o.instanceType.Pool == nil {
		return NodePool{}
	}
	return *o.instanceType.Pool
}

// size is how much of a resource its nodes have. A cloud that reserves more of it has no smaller nodes.
func (it *InstanceType) size(name corev1.ResourceName) float64 {
	return max(amount(it.Capacity[name]), amount(it.Allocatable[name]))
}

// compareOptions orders by the pool's weight, then by price, then the smallest first: by devices,
// their memory, CPU and memory.
func compareOptions(a, b *launchOption) int {
	size := func(name corev1.ResourceName) int {
		return cmp.Compare(a.instanceType.size(name), b.instanceType.size(name))
	}
	return cmp.Or(
		cmp.Compare(b.pool().Weight, a.pool().Weight), cmp.Compare(a.price(), b.price()),
		cmp.Compare(len(a.hardware.devices.Units), len(b.hardware.devices.Units)), cmp.Compare(a.hardware.memory, b.hardware.memory),
		size(corev1.ResourceCPU), size(corev1.ResourceMemory), natural.Compare(a.instanceType.Name, b.instanceType.Name), cmp.Compare(a.pool().Name, b.pool().Name),
	)
}
