package check

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// optionals are the features that are off by default. Their pods get device nodes, and use no CUDA.
var optionals = map[Feature]struct {
	// condition is the one that a GPUNode has while the chart value is set.
	condition, value string
	devices          func(*node) []device
	// unsuited is the reason to skip without a free device.
	unsuited string
	// directory must have that many device nodes.
	directory string
	nodes     int
}{
	Channel: {fleet.ConditionChannels, "computeDomains.enabled", func(n *node) []device { return n.channels }, "no node is in an NVLink clique", "/dev/nvidia-caps-imex-channels", 1},
	VFIO:    {fleet.ConditionPassthrough, "passthrough.enabled", func(n *node) []device { return n.vfio }, needFree.reason, "/dev/vfio", 2},
}

// optional runs the row of such a feature on the first node that offers it.
func (c *checker) optional(ctx context.Context, feature Feature, used inUse) (Row, error) {
	o := optionals[feature]
	row := skipped("", o.value+" is not set")
	for _, n := range c.nodes {
		condition := meta.FindStatusCondition(n.status.Conditions, o.condition)
		free := slices.DeleteFunc(slices.Clone(o.devices(n)), func(d device) bool { return !used.free(n, d) })
		switch {
		case condition == nil:
		case len(free) > 0:
			return c.tryOptional(ctx, feature, target{n, free})
		case condition.Status == metav1.ConditionFalse:
			row = failed(n.doctor(), "%s", condition.Message)
			row.Node = n.name
		case row.Status != Fail:
			row = skipped("", o.unsuited)
		}
	}
	return row, nil
}

func (c *checker) tryOptional(ctx context.Context, feature Feature, t target) (Row, error) {
	return c.try(ctx, feature, t, func(p *trial) Row {
		// No kernel driver stands behind the device nodes of a fake machine.
		fake := container(t.node.plugin.Spec.InitContainers, "fake-machine") != nil
		var paths []string
		for _, node := range p.report.DeviceNodes {
			if node.Error != "" && (!fake || !node.NoDriver) {
				return failed(t.node.doctor()+"; if the node is ready, "+reportIt, "%s", node.Error)
			}
			paths = append(paths, node.Path)
		}
		if o := optionals[feature]; len(paths) != o.nodes {
			return failed("check that the container runtime has CDI enabled", "the pod has %d device nodes in %s, and a claim for %d", len(paths), o.directory, o.nodes)
		}
		return passed("the pod has only %s", strings.Join(paths, " and "))
	})
}

// createDomain creates a ComputeDomain that goes with the claim's pod, and has the claim ask for its channel.
func (c *checker) createDomain(ctx context.Context, claim *resourceapi.ResourceClaim) error {
	domain := computedomain.Domain{ObjectMeta: *claim.ObjectMeta.DeepCopy()}
	domain.SetGroupVersionKind(computedomain.Kind)
	domain.Spec.Channel.ResourceClaimTemplate.Name = claim.Name
	api, all := c.Client.Discovery().RESTClient(), path.Join("/apis", domain.APIVersion, "namespaces", claim.Namespace, "computedomains")
	data, err := json.Marshal(domain)
	if err == nil {
		err = api.Post().AbsPath(all).SetHeader("Content-Type", "application/json").Body(data).Do(ctx).Error()
	}
	if err != nil {
		return fmt.Errorf("create its ComputeDomain: %w", err)
	}
	err = wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		data, err := api.Get().AbsPath(all, claim.Name).SetHeader("Accept", "application/json").DoRaw(ctx)
		if err == nil {
			err = json.Unmarshal(data, &domain)
		}
		return domain.Status.Status == computedomain.Ready, err
	})
	if err != nil {
		return fmt.Errorf(`its ComputeDomain is not ready; check that the operator runs, and run "apportion doctor": %w`, err)
	}
	claim.Spec = domain.Template().Spec.Spec
	return nil
}
