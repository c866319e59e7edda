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
