package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// initializeInterval is how often Karpenter's own nodes are looked at.
const initializeInterval = 10 * time.Second

// uninitializedNodes selects the nodes of Karpenter's own that it has not initialized.
const uninitializedNodes = karpenterv1.RegisteredLabel + ",!" + karpenterv1.InitializedLabel + ",!" + provision.OwnLabel

// nodeReader reads what the Initializer needs of a cluster.
type nodeReader interface {
	// skips reports whether a node is not to be looked at now.
	skips(node string) bool
	// read returns the nodes with their slices, the DeviceTaintRules, the DeviceClasses and the pending pods.
	read(ctx context.Context, nodes []string) (simulate.Input, error)
}

// allNodes reads from the planner's cache.
type allNodes struct{ *live.Cache }

func (a allNodes) skips(string) bool { return !a.StaleSince().IsZero() }

func (a allNodes) read(_ context.Context, nodes []string) (simulate.Input, error) {
	objects, err := a.Objects(append(nodes, live.Unplaced, live.Rules)...)
	if err != nil {
		return simulate.Input{}, err
	}
	return objects.Input, nil
}

// initializeNodes does what the Initializer says until ctx ends.
func (c *controller) initializeNodes(ctx context.Context, reader nodeReader) {
	// A pass that wrote is followed by one that looks at the NodeClaims whatever the nodes say:
	// Karpenter may write conditions from a cache that lacks the new ones.
	again := true
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		todo, err := c.toInitialize(ctx, reader, again)
		for _, step := range todo {
			switch failure := c.initialize(ctx, step); {
			case failure == nil:
				c.tell(ctx, step.Event)
			case !apierrors.IsConflict(failure) && !apierrors.IsNotFound(failure):
				err = errors.Join(err, failure)
			}
		}
		again = len(todo) > 0 || err != nil
		if err != nil && ctx.Err() == nil {
			klog.FromContext(ctx).Error(err, "Karpenter's own nodes are looked at again")
			c.metrics.errors.Inc()
		}
	}, initializeInterval)
}

func (c *controller) toInitialize(ctx context.Context, reader nodeReader, always bool) ([]provision.Initialization, error) {
	// The API server answers this from its cache, and mostly with nothing.
	found, err := c.typed.CoreV1().Nodes().List(ctx, metav1.ListOptions{LabelSelector: uninitializedNodes, ResourceVersion: "0"})
	if err != nil {
		return nil, fmt.Errorf("list nodes: %w", err)
	}
	var names []string
	for _, node := range found.Items {
		// What becomes of a dead node depends on no pod.
		if !reader.skips(node.Name) || provision.IsDead(&node, c.now()) {
			names = append(names, node.Name)
		}
	}
	if len(names) == 0 && !always {
		return nil, nil
	}
	claims, err := list[karpenterv1.NodeClaim](ctx, c.dynamic.Resource(karpenterv1.NodeClaims), "!"+provision.OwnLabel)
	if err != nil {
		return nil, fmt.Errorf("list NodeClaims: %w", err)
	}
	pools, err := list[karpenterv1.NodePool](ctx, c.dynamic.Resource(karpenterv1.NodePools), "")
	if err != nil {
		return nil, fmt.Errorf("list NodePools: %w", err)
	}
	for _, claim := range claims {
		if node := claim.Status.NodeName; node != "" && !claim.Is(karpenterv1.Initialized) && !reader.skips(node) {
			names = append(names, node)
		}
	}
	slices.Sort(names)
	input, err := reader.read(ctx, slices.Compact(names))
	if err != nil {
		return nil, err
	}
	return c.initializer.Check(&provision.Cluster{Now: c.now(), Input: input, NodeClaims: claims, NodePools: pools}), nil
}

func (c *controller) initialize(ctx context.Context, step provision.Initialization) error {
	if claim := step.NodeClaim; claim != nil {
		patch, err := json.Marshal(fields{"metadata": fields{"resourceVersion": claim.ResourceVersion}, "status": fields{"conditions": claim.Status.Conditions}})
		if err == nil {
			_, err = c.dynamic.Resource(karpenterv1.NodeClaims).Patch(ctx, claim.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
		}
		if err != nil {
			return fmt.Errorf("patch the status of NodeClaim %s: %w", claim.Name, err)
		}
	}
	if node := step.Node; node != nil && node.Labels[karpenterv1.InitializedLabel] == "" {
		// The cache may be behind, and the admission policy allows only the addition of the label.
		return c.patch(ctx, nodes, "", node.Name, fields{"metadata": fields{"resourceVersion": node.ResourceVersion, "labels": fields{karpenterv1.InitializedLabel: "true"}}})
	}
	return nil
}
