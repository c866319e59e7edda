package simulate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/internal/natural"
	"apportion.dev/apportion/pkg/plan/allocator"
)

// option is one way to get a node: an instance type in one offering, and in one domain of each
// topology that pods care about. To the allocator it is an instance type of its own.
type option struct {
	allocator.InstanceType
	of       *InstanceType
	offering Offering
	// index is its position among all options, by preference.
	index    int
	hardware *hardware
	// node has the taints, and the labels that can have only one value.
	node *corev1.Node
	// room is what is left of a node after DaemonSet pods.
	room    corev1.ResourceList
	charges []charge
}

// hardware is the devices of all instance types that share one list of templates.
type hardware struct {
	templates []allocator.Template
	stock     *stock
	memory    float64
}

// charge is how much of a limited quantity one node takes.
type charge struct {
	// quota names the limit, for people.
	quota        string
	takes, limit float64
}

// newNodeHostname stands for the name that a new node will have, which no pod can ask for yet.
const newNodeHostname = "apportion-new-node"

func (s *shared) hardwareOf(it *InstanceType) *hardware {
	key := hardwareKey{length: len(it.Templates)}
	if key.length > 0 {
		key.first = &it.Templates[0]
	}
	if s.hardware[key] == nil {
		h := &hardware{templates: taintTemplates(it.Templates, s.in.TaintRules)}
		h.stock = newStock(templateSlices(h.templates))
		h.memory = h.stock.memory()
		s.hardware[key] = h
	}
	return s.hardware[key]
}

type hardwareKey struct {
	first  *allocator.Template
	length int
}

// makeOptions lists all options, preferred ones first.
func (s *shared) makeOptions() {
	selected := s.selectedKeys()
	for _, it := range s.in.InstanceTypes {
		offerings := it.Offerings
		if len(offerings) == 0 {
			offerings = []Offering{{}}
		}
		for _, offering := range offerings {
			if offering.Price == nil && it.Price > 0 {
				offering.Price = &it.Price
			}
			for _, labels := range split(labelsOf(it, offering, selected), s.topologyKeys) {
				s.options = append(s.options, s.newOption(it, offering, labels))
			}
		}
	}
	slices.SortStableFunc(s.options, compareOptions)
	for i, o := range s.options {
		o.index, o.Name = i, strconv.Itoa(i)
	}
}

// selectedKeys are the labels that pods and devices select nodes by.
func (s *shared) selectedKeys() map[string]bool {
	keys := map[string]bool{}
	add := func(selectors ...*corev1.NodeSelector) {
		for _, r := range requirementsOf(selectors) {
			keys[r.Key] = true
		}
	}
	for _, pod := range s.pending {
		add(pod.selectors...)
		for _, claim := range pod.claims {
			if claim.Status.Allocation != nil {
				add(claim.Status.Allocation.NodeSelector)
			}
		}
	}
	for _, slice := range s.in.Slices {
		add(slice.Spec.NodeSelector)
		for i := range slice.Spec.Devices {
			add(slice.Spec.Devices[i].NodeSelector)
		}
	}
	return keys
}

func requirementsOf(selectors []*corev1.NodeSelector) []corev1.NodeSelectorRequirement {
	var all []corev1.NodeSelectorRequirement
	for _, selector := range selectors {
		if selector == nil {
			continue
		}
		for _, term := range selector.NodeSelectorTerms {
			all = append(all, term.MatchExpressions...)
		}
	}
	return all
}

// labelsOf are the labels of a new node, each with its possible values.
func labelsOf(it *InstanceType, offering Offering, selected map[string]bool) map[string][]string {
	labels := map[string][]string{}
	if it.Pool != nil {
		for key := range selected {
			labels[key] = nil
		}
	}
	labels[corev1.LabelInstanceTypeStable], labels[corev1.LabelOSStable] = []string{it.Name}, []string{string(corev1.Linux)}
	maps.Copy(labels, it.Labels)
	for key, value := range offering.Labels() {
		labels[key] = []string{value}
	}
	labels[corev1.LabelHostname] = []string{newNodeHostname}
	return labels
}

// split makes a set of labels for each combination of values of some keys.
func split(labels map[string][]string, keys []string) []map[string][]string {
	for _, key := range keys {
		if len(labels[key]) < 2 {
			continue
		}
		var all []map[string][]string
		for _, value := range labels[key] {
			one := maps.Clone(labels)
			one[key] = []string{value}
			all = append(all, split(one, keys)...)
		}
		return all
	}
	return []map[string][]string{labels}
}

func (s *shared) newOption(it *InstanceType, offering Offering, labels map[string][]string) *option {
	o := &option{of: it, offering: offering, hardware: s.hardwareOf(it), node: &corev1.Node{}}
	o.Labels, o.Templates = labels, o.hardware.templates
	o.node.Name, o.node.Labels, o.node.Spec.Taints = newNodeHostname, map[string]string{}, it.Taints
	for key, values := range labels {
		if len(values) == 1 {
			o.node.Labels[key] = values[0]
		}
	}
	o.room = leftOver(it.Allocatable, s.daemonRequests(o.node, nil))
	if offering.Count != nil {
		o.charges = append(o.charges, charge{"reservation " + offering.Reservation + " of " + it.Name, 1, float64(*offering.Count)})
	}
	if it.Pool != nil {
		for _, name := range slices.Sorted(maps.Keys(it.Pool.Limits)) {
			quota := fmt.Sprintf("the limit of NodePool %s on %s", it.Pool.Name, name)
			o.charges = append(o.charges, charge{quota, amount(it.Capacity[name]), amount(it.Pool.Limits[name])})
		}
	}
	return o
}

func amount(q resource.Quantity) float64 { return q.AsApproximateFloat64() }

func (o *option) pool() NodePool {
	if o.of.Pool == nil {
		return NodePool{}
	}
	return *o.of.Pool
}

// compareOptions orders by the pool's weight, then by price, then the smallest first: by devices,
// their memory, CPU and memory.
func compareOptions(a, b *option) int {
	size := func(name corev1.ResourceName) int {
		return cmp.Compare(amount(a.of.Allocatable[name]), amount(b.of.Allocatable[name]))
	}
	return cmp.Or(
		cmp.Compare(b.pool().Weight, a.pool().Weight), cmp.Compare(a.price(), b.price()),
		cmp.Compare(len(a.hardware.stock.units), len(b.hardware.stock.units)), cmp.Compare(a.hardware.memory, b.hardware.memory),
		size(corev1.ResourceCPU), size(corev1.ResourceMemory), natural.Compare(a.of.Name, b.of.Name), cmp.Compare(a.pool().Name, b.pool().Name),
	)
}

// unavailable says why a node claim cannot become an option, whatever its pods; empty if it can.
// Each node claim is charged for its first option.
func (p *planner) unavailable(t *target, o *option) string {
	if o.offering.Unavailable {
		return "it is not available now"
	}
	for _, c := range o.charges {
		spent := p.spent[c.quota]
		for _, own := range t.charges {
			if own.quota == c.quota {
				spent -= own.takes
			}
		}
		if spent+c.takes > c.limit+rounding {
			return c.quota + " leaves no room for it"
		}
	}
	return ""
}

// recharge charges a node claim for what is now its first option.
func (p *planner) recharge(t *target) {
	for _, c := range t.charges {
		p.spent[c.quota] -= c.takes
	}
	t.charges = t.options[0].charges
	for _, c := range t.charges {
		p.spent[c.quota] += c.takes
	}
}
