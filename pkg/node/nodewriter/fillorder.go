package nodewriter

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/protocol/packing"
)

// fillOrderManager is not among [labelManagers], so no plugin of any release changes or removes its label.
const fillOrderManager = "apportion-fill-order"

// applyFillOrder gives the Node its number, unless it has one.
func (l Labels) applyFillOrder(ctx context.Context, node *corev1.Node, v follow.View) error {
	gpus := len(v.Node.GPUs)
	for _, skipped := range v.Model.Skipped {
		listed := slices.ContainsFunc(v.Node.GPUs, func(gpu inventory.GPU) bool { return gpu.UUID == skipped.UUID })
		if skipped.ByPolicy && listed {
			gpus--
		}
	}

	_, numbered := node.Labels[packing.FillOrderLabel]
	if numbered || gpus < 1 || !inventory.DriverUsable(v.Node) {
		return nil
	}
	return l.applyAs(ctx, fillOrderManager, node, map[string]string{packing.FillOrderLabel: packing.FillOrderOf(node.Name, gpus)})
}

// checkFillOrder warns about a number that is not valid, unless it is the one that was checked last.
// It returns the Node's number, or nil if the Node has none.
func (l Labels) checkFillOrder(node *corev1.Node, last *string) *string {
	value, numbered := node.Labels[packing.FillOrderLabel]
	if !numbered {
		return nil
	}

	if !packing.ValidFillOrder(value) && (last == nil || *last != value) {
		l.Warn("InvalidFillOrder", "The label %s is %q, so pods fill this node first. Set a number from 0 to %d without leading zeros, or remove the label to let Apportion choose one.",
			packing.FillOrderLabel, value, packing.LastInFillOrder)
	}
	return &value
}
