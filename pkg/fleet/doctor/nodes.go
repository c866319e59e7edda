package doctor

import (
	"context"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// checkNeighbours warns of what other components get wrong about nodes that have left the device plugin.
func (c *cluster) checkNeighbours(ctx context.Context) (Findings, error) {
	if !NeedsValidators(c.nodes) {
		return Findings{NodeWarnings: CheckNeighbours(c.gpuNodes, c.nodes, nil)}, nil
	}

	// A list that fails is empty, so the other components are still checked.
	validators, err := c.Client.CoreV1().Pods("").List(ctx, metav1.ListOptions{LabelSelector: ValidatorSelector, FieldSelector: c.selectNode("spec.nodeName")})
	return Findings{NodeWarnings: CheckNeighbours(c.gpuNodes, c.nodes, validators.Items)}, err
}

func (c *cluster) checkReservations(context.Context) (Findings, error) {
	warnings := Warnings{}
	warnings.AddReservations(c.nodes, c.Now)
	return Findings{NodeWarnings: warnings}, nil
}

func (c *cluster) checkSkippedUpgrades(ctx context.Context) (Findings, error) {
	warnings := Warnings{}
	err := warnings.AddSkippedUpgrades(ctx, c.Client.Discovery().RESTClient(), c.nodes)
	return Findings{NodeWarnings: warnings}, err
}

func (c *cluster) checkUpdates(context.Context) (Findings, error) {
	warnings := Warnings{}
	halted := warnings.AddHaltedUpdates(c.plugins, c.Now)
	return Findings{NodeWarnings: warnings, Halted: halted}, nil
}

func (c *cluster) checkSchedulerCost(ctx context.Context) (Findings, error) {
	cost, err := SchedulerCost(ctx, c.Client, c.Driver, c.gpuNodes, c.claims)
	return Findings{SchedulerCost: cost}, err
}

func offersChannels(c *cluster) bool {
	return slices.ContainsFunc(c.gpuNodes, func(n fleet.GPUNode) bool {
		return meta.FindStatusCondition(n.Status.Conditions, fleet.ConditionChannels) != nil
	})
}

// checkComputeDomains warns if NVIDIA's DRA driver serves ComputeDomains too.
func (c *cluster) checkComputeDomains(ctx context.Context) (Findings, error) {
	_, err := c.Client.ResourceV1().DeviceClasses().Get(ctx, computedomain.NVIDIAClass, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return Findings{}, nil
	case err != nil:
		return Findings{}, err
	}
	return Findings{Warnings: []string{computedomain.ServedByNVIDIA}}, nil
}
