// Package nodeconfig turns settings, as administrators write them, into the device model's policy:
// the entries of the chart's lists, and the config of a GPUFleet's profile.
//
// It is pure, and knows neither flags nor DaemonSets.
package nodeconfig

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
)

// Product is an entry of the chart's value sharing.products, and of the flag --sharing-products.
type Product struct {
	Product        string `json:"product"`
	MaxShares      int    `json:"maxShares,omitempty"`
	MinMemory      string `json:"minMemory,omitempty"`
	ReservedMemory string `json:"reservedMemory,omitempty"`
	Disabled       bool   `json:"disabled,omitempty"`
	Replicas       int    `json:"replicas,omitempty"`
	Strategy       string `json:"strategy,omitempty"`
	Rename         bool   `json:"rename,omitempty"`
}

// Products returns the entries that a profile's products stand for.
func Products(products []fleet.ProductSharing) []Product {
	var entries []Product
	for _, p := range products {
		entries = append(entries, Product{
			Product: p.Product, MaxShares: int(ptr.Deref(p.MaxShares, 0)), MinMemory: p.MinMemory, ReservedMemory: p.ReservedMemory,
			Disabled: !ptr.Deref(p.Enabled, true), Replicas: int(ptr.Deref(p.Replicas, 0)), Strategy: p.Strategy, Rename: ptr.Deref(p.Rename, false),
		})
	}
	return entries
}

// ProductPolicies returns the policies of entries, or an error for an amount that cannot be read.
func ProductPolicies(entries []Product) ([]devicemodel.ProductPolicy, error) {
	var policies []devicemodel.ProductPolicy
	for i, p := range entries {
		minMemory, minErr := Bytes("minMemory", p.MinMemory, 0)
		reserved, reservedErr := Bytes("reservedMemory", p.ReservedMemory, 0)
		if err := cmp.Or(minErr, reservedErr); err != nil {
			return nil, fmt.Errorf("entry %d: %w", i, err)
		}
		policies = append(policies, devicemodel.ProductPolicy{Product: p.Product,
			MaxShares: p.MaxShares, MinMemory: minMemory, ReservedMemory: reserved, Disabled: p.Disabled,
			Replicas: p.Replicas, Strategy: devicemodel.SharingStrategy(p.Strategy), Rename: p.Rename})
	}
	return policies, nil
}

// PartitionReplicas returns the model's form of the entries of partitions.replicas.
func PartitionReplicas(entries []fleet.PartitionReplicas) []devicemodel.PartitionReplicas {
	var replicas []devicemodel.PartitionReplicas
	for _, r := range entries {
		replicas = append(replicas, devicemodel.PartitionReplicas{Profile: r.Profile, Replicas: int(r.Replicas), Rename: r.Rename})
	}
	return replicas
}

// Bytes reads the setting of a name that is an amount of memory. An empty value means otherwise.
func Bytes(name, value string, otherwise int64) (int64, error) {
	if value == "" {
		return otherwise, nil
	}
	q, err := resource.ParseQuantity(value)
	if err != nil {
		return 0, fmt.Errorf("%s %q is not an amount of memory; specify one such as 2Gi", name, value)
	}
	return q.Value(), nil
}

// Apply returns the policy of a profile's nodes, given that of the chart: what the config sets takes
// the place of the chart's setting, and its health settings are added. The error says why the plugin
// would not start with the result.
func Apply(p devicemodel.Policy, c fleet.NodeConfig) (devicemodel.Policy, error) {
	p.NoPartitions = !ptr.Deref(c.Partitions.Enabled, !p.NoPartitions)
	p.MIGStrategy = cmp.Or(devicemodel.MIGStrategy(c.Partitions.Strategy), p.MIGStrategy)
	p.WholeGPUsFirst = ptr.Deref(c.Partitions.WholeGPUsFirst, p.WholeGPUsFirst)
	p.Profiles = listOr(c.Partitions.Profiles, p.Profiles)
	p.PartitionReplicas = listOr(PartitionReplicas(c.Partitions.Replicas), p.PartitionReplicas)
	p.Passthrough = ptr.Deref(c.Passthrough, p.Passthrough)
	p.Exclude = listOr(c.Exclude, p.Exclude)
	p.NoShares = !ptr.Deref(c.Sharing.Enabled, !p.NoShares)
	sharing, sharingErr := applySharing(p.Sharing, c.Sharing)
	products, productsErr := ProductPolicies(Products(c.Products))
	if productsErr != nil {
		productsErr = fmt.Errorf("products, %w", productsErr)
	}
	p.Sharing, p.Products = sharing, listOr(products, p.Products)

	effects := map[health.Action]resourceapi.DeviceTaintEffect{}
	maps.Copy(effects, p.HealthEffects)
	for action, effect := range c.Health.Effects {
		effects[health.Action(action)] = resourceapi.DeviceTaintEffect(effect)
	}
	p.HealthEffects = effects
	for _, xid := range c.Health.IgnoreXIDs {
		p.IgnoreXIDs = append(slices.Clip(p.IgnoreXIDs), int(xid))
	}
	return p, errors.Join(sharingErr, productsErr, p.Validate())
}

func applySharing(s devicemodel.SharingPolicy, c fleet.Sharing) (devicemodel.SharingPolicy, error) {
	if c.MaxShares != nil {
		s.MaxShares = int(*c.MaxShares)
	}
	if c.Replicas != nil {
		s.Replicas = int(*c.Replicas)
	}
	s.Strategy = cmp.Or(devicemodel.SharingStrategy(c.Strategy), s.Strategy)
	s.Rename = ptr.Deref(c.Rename, s.Rename)
	var minErr, reservedErr error
	s.MinMemory, minErr = Bytes("sharing.minMemory", c.MinMemory, s.MinMemory)
	s.ReservedMemory, reservedErr = Bytes("sharing.reservedMemory", c.ReservedMemory, s.ReservedMemory)
	return s, errors.Join(minErr, reservedErr)
}

func listOr[T any](list, otherwise []T) []T {
	if len(list) > 0 {
		return list
	}
	return otherwise
}
