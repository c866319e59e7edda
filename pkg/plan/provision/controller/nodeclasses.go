package controller

import (
	"context"
	"slices"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
)

// ec2NodeClasses reads the node classes if a pool of the provisioner's has one. They only add to what
// is known of zones, so a plan is made without them if they cannot be read.
func (c *controller) ec2NodeClasses(ctx context.Context, pools []*karpenterv1.NodePool) []*karpenterv1.EC2NodeClass {
	if !slices.ContainsFunc(pools, func(pool *karpenterv1.NodePool) bool {
		return pool.Labels[provision.PoolLabel] == "true" && pool.Spec.Template.Spec.NodeClassRef["group"] == karpenterv1.EC2NodeClasses.Group
	}) {
		return nil
	}
	classes, err := list[karpenterv1.EC2NodeClass](ctx, c.dynamic.Resource(karpenterv1.EC2NodeClasses), "")
	if err != nil {
		klog.FromContext(ctx).Error(err, "EC2NodeClasses cannot be listed, so zones come from NodePools, nodes and volumes")
	}
	return classes
}
