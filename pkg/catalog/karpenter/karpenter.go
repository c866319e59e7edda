// Package karpenter forwards to the package at its current import path.
//
// Deprecated: Use apportion.dev/apportion/pkg/plan/catalog/karpenter.
package karpenter

import (
	"sigs.k8s.io/karpenter/pkg/cloudprovider"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/catalog/karpenter"
)

// NodesPool is [karpenter.NodesPool].
const NodesPool = karpenter.NodesPool

// DynamicResources calls [karpenter.DynamicResources].
func DynamicResources(templates []allocator.Template) (cloudprovider.DynamicResources, error) {
	return karpenter.DynamicResources(templates)
}
