package why

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/util/natural"
)

// Ask is one request of a pod.
type Ask struct {
	// Resource is the extended resource that it stands for, if any.
	Resource corev1.ResourceName `json:"resource,omitempty"`
	// OneOf has several choices for a prioritized list, the preferred one first.
	OneOf []Choice `json:"oneOf"`
}

// Choice is some equal devices. What they are is told by the devices that the request selects, on nodes
// and instance types, and not by the text of its selectors.
type Choice struct {
	// Count is 0 for all that a node has.
	Count int                  `json:"count"`
	Type  diagnosis.DeviceType `json:"type"`
	Part  Part                 `json:"part,omitempty"`
	Class string               `json:"class"`
	// Products and Profiles are set if it selects these and no others. The cluster's come first.
	Products []string `json:"products,omitempty"`
	Profiles []string `json:"profiles,omitempty"`
	// Selectors are set if Products and Profiles cannot say what they do.
	Selectors   []string                                        `json:"selectors,omitempty"`
	Capacity    map[resourceapi.QualifiedName]resource.Quantity `json:"capacity,omitempty"`
	Constraints []diagnosis.Constraint                          `json:"constraints,omitempty"`
	AdminAccess bool                                            `json:"adminAccess,omitempty"`

	// Models are those that the pod names in its annotations, such as "L4 or T4".
	Models string `json:"models,omitempty"`

	// named decide which products are among Models. If none is, existing are the products that there are.
	named    []gpurequest.Models
	existing []string
	// shareable says that all the devices that it selects in the cluster allow several allocations.
	shareable bool
	// partitionSize is the size in bytes with which it requests a partition in limits, or else 0.
	partitionSize int64
	// merged says that it adds up several requests, whose shares may be of one GPU.
	merged bool
	// offers is what the nodes publish, whether the choice selects it or not.
	offers offers
}

// Further types of a [Choice]: one that selects both, and one whose class selects no device anywhere.
const (
	GPUOrPartition diagnosis.DeviceType = "gpuOrPartition"
	Unknown        diagnosis.DeviceType = "unknown"
)

// isOther says that it is not known to be for GPUs.
func (c Choice) isOther() bool { return c.Type == diagnosis.OtherDevice || c.Type == Unknown }

// Part says how much of a GPU or a partition a request gets.
type Part string

// The parts. WholeOrReplica depends on the node.
const (
	Whole          Part = "whole"
	Share          Part = "share"
	Replica        Part = "replica"
	WholeOrReplica Part = "wholeOrReplica"
)

func asksOf(requests []diagnosis.Request) (asks []Ask) {
	for _, r := range requests {
		ask := Ask{Resource: r.Resource}
		for _, a := range r.Alternatives {
			ask.OneOf = append(ask.OneOf, choiceOf(a))
		}
		asks = append(asks, ask)
	}
	return asks
}

func choiceOf(a diagnosis.Alternative) Choice {
	c := Choice{Count: a.Count, Class: a.Class, Capacity: a.Capacity, Constraints: a.Constraints, AdminAccess: a.AdminAccess, offers: offersOf(a)}
	a.Selectors = slices.DeleteFunc(slices.Clone(a.Selectors), c.takeModels)
	for _, selector := range a.Selectors {
		_, amount, _ := strings.Cut(gpurequest.PartitionAmount(selector), ": ")
		if size, err := resource.ParseQuantity(amount); err == nil {
			c.partitionSize = size.Value()
		}
	}

	selected := modelsWith(a, allocator.Matches, allocator.TooSmall)
	refused := modelsWith(a, allocator.NotSelected, allocator.SelectorError)
	if len(selected) == 0 {
		c.Selectors = a.Selectors
		c.classify(refused)
		if all := modelsWith(a, allocator.NotSelected, allocator.SelectorError, allocator.OtherClass); c.named != nil && !slices.ContainsFunc(all, func(m diagnosis.Model) bool { return m.Product != "" && c.allows(m.Product) }) {
			for _, m := range all {
				c.existing = appendNew(c.existing, productName(m.Product))
			}
		}
		return c
	}
	c.classify(selected)
	isSelected := func(m diagnosis.Model) bool {
		return slices.ContainsFunc(selected, func(s diagnosis.Model) bool { return s.Product == m.Product && s.Profile == m.Profile })
	}
	// A share in limits refuses GPUs with replicas, whatever their product.
	refusesReplicas := slices.ContainsFunc(a.Selectors, gpurequest.IsShareSelector) && slices.ContainsFunc(refused, func(m diagnosis.Model) bool { return m.Replicas })
	if c.Type == diagnosis.OtherDevice || refusesReplicas || slices.ContainsFunc(refused, isSelected) {
		c.Selectors = a.Selectors
		return c
	}
	others := slices.DeleteFunc(append(refused, modelsWith(a, allocator.OtherClass)...), func(m diagnosis.Model) bool {
		return isSelected(m) || !slices.ContainsFunc(selected, func(s diagnosis.Model) bool { return s.Type == m.Type })
	})
	c.restrict(selected, others)
	return c
}

// takeModels notes a selector that was generated from the pod's annotations, and reports whether it is one.
func (c *Choice) takeModels(selector string) bool {
	models, isGenerated := gpurequest.ModelsOf(selector)
	if isGenerated {
		c.named = append(c.named, models)
		c.Models = strings.TrimPrefix(c.Models+", and "+models.String(), ", and ")
	}
	return isGenerated
}

func (c *Choice) allows(product string) bool {
	return !slices.ContainsFunc(c.named, func(models gpurequest.Models) bool { return !models.Allow(product) })
}

// modelsWith lists the cluster's models first, and small ones before large ones.
func modelsWith(a diagnosis.Alternative, matches ...allocator.Match) []diagnosis.Model {
	models := slices.DeleteFunc(slices.Collect(maps.Keys(a.Seen)), func(m diagnosis.Model) bool { return !a.Seen[m].Has(matches...) })
	slices.SortFunc(models, func(a, b diagnosis.Model) int {
		return cmp.Or(natural.TrueFirst(a.InCluster, b.InCluster), cmp.Compare(a.Memory, b.Memory), cmp.Compare(a.Product, b.Product), cmp.Compare(a.Profile, b.Profile))
	})
	return models
}

// classify sets the type and the part by some models: by the cluster's, if it has any.
func (c *Choice) classify(models []diagnosis.Model) {
	types, replicas, shareable := map[diagnosis.DeviceType]bool{}, map[bool]bool{}, false
	for _, m := range models {
		if m.InCluster == models[0].InCluster {
			types[m.Type], replicas[m.Replicas], shareable = true, true, shareable || m.Shareable
		}
	}
	switch {
	case len(types) == 0:
		c.Type = Unknown
		return
	case types[diagnosis.OtherDevice]:
		c.Type = diagnosis.OtherDevice
		return
	case len(types) > 1:
		c.Type = GPUOrPartition
	default:
		c.Type = models[0].Type
	}
	c.shareable = !slices.ContainsFunc(models, func(m diagnosis.Model) bool { return m.InCluster && !m.Shareable })
	switch _, memory := c.memory(); {
	case memory && shareable && !c.AdminAccess:
		c.Part = Share
	case !replicas[true]:
		c.Part = Whole
	case replicas[false]:
		c.Part = WholeOrReplica
	default:
		c.Part = Replica
	}
}

func (c *Choice) memory() (resource.Quantity, bool) {
	for _, name := range slices.Sorted(maps.Keys(c.Capacity)) {
		if unqualified(string(name)) == devicemodel.CapacityMemory {
			return c.Capacity[name], true
		}
	}
	return resource.Quantity{}, false
}

// unqualified is the name of an attribute or a capacity without its domain.
func unqualified(name string) string { return name[strings.LastIndex(name, "/")+1:] }

// restrict names the products, the profiles, or both, that tell the selected models from the others.
func (c *Choice) restrict(selected, others []diagnosis.Model) {
	var products, profiles []string
	for _, m := range selected {
		products, profiles = appendNew(products, m.Product), appendNew(profiles, m.Profile)
	}
	byProfile := slices.ContainsFunc(others, func(m diagnosis.Model) bool { return slices.Contains(products, m.Product) })
	byProduct := slices.ContainsFunc(others, func(m diagnosis.Model) bool { return m.Profile == "" || slices.Contains(profiles, m.Profile) })
	if byProfile {
		c.Profiles = profiles
	}
	if len(others) > 0 && (byProduct || !byProfile) {
		c.Products = families(products, others)
	}
}

func appendNew(all []string, one string) []string {
	if one == "" || slices.Contains(all, one) {
		return all
	}
	return append(all, one)
}

// families names products. Where all variants of one are among them, it has "H100" in their place.
func families(products []string, others []diagnosis.Model) (names []string) {
	for _, product := range products {
		family := familyOf(product)
		several := slices.ContainsFunc(products, func(p string) bool { return p != product && familyOf(p) == family })
		if several && !slices.ContainsFunc(others, func(m diagnosis.Model) bool { return familyOf(m.Product) == family }) {
			names = appendNew(names, family)
		} else {
			names = appendNew(names, productName(product))
		}
	}
	return names
}

// productName is NVML's name without the maker.
func productName(product string) string {
	return strings.TrimPrefix(strings.TrimPrefix(product, "NVIDIA "), "Tesla ")
}

// familyOf is the first word of a product's name if that is a model number, or else all of it.
func familyOf(product string) string {
	name := productName(product)
	if end := strings.IndexAny(name, " -"); end > 0 && strings.ContainsAny(name[:end], "0123456789") {
		return name[:end]
	}
	return name
}
