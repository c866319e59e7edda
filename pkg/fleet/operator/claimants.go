package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/rollout"
	"apportion.dev/apportion/pkg/fleet/stranded"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// claimants finds the pods that have claims on the nodes that are being emptied.
type claimants struct {
	// onNode is the last result, by the node's name.
	onNode map[string][]*corev1.Pod
	read   time.Time
}

// describe gives their claimants to the nodes that need them. A recent result may keep a node
// waiting, but only a new one can say that it is empty.
func (c *claimants) describe(ctx context.Context, api client.Reader, driver string, spec fleet.GPUFleetSpec, nodes []*rollout.Node, now time.Time) (err error) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *rollout.Node) bool { return !n.NeedsClaimants(spec) })
	if slices.ContainsFunc(nodes, func(n *rollout.Node) bool { return len(c.onNode[n.Object.Name]) == 0 || now.Sub(c.read) >= lookAgain }) {
		c.onNode, err = c.readAgain(ctx, api, driver, nodes)
		c.read = now
	}
	for _, n := range nodes {
		n.Claimants, n.ClaimantsUnknown = c.onNode[n.Object.Name], err != nil
	}
	return err
}

// readAgain lists all claims only once a node has no known claimant left. Until then the node must
// wait anyway, so a pod that is not known yet is merely found later.
func (c *claimants) readAgain(ctx context.Context, api client.Reader, driver string, nodes []*rollout.Node) (map[string][]*corev1.Pod, error) {
	remaining := map[string][]*corev1.Pod{}
	for _, n := range nodes {
		name := n.Object.Name
		for _, known := range c.onNode[name] {
			pod, holds, err := readClaimant(ctx, api, client.ObjectKeyFromObject(known), known.UID)
			if err != nil {
				return nil, err
			}
			if holds {
				remaining[name] = append(remaining[name], pod)
			}
		}

		if len(remaining[name]) == 0 {
			return listClaimants(ctx, api, driver, nodes)
		}
	}
	return remaining, nil
}

// readClaimant reads a pod. One that is gone, was replaced or has ended holds nothing.
func readClaimant(ctx context.Context, api client.Reader, name types.NamespacedName, uid types.UID) (pod *corev1.Pod, holds bool, err error) {
	pod = &corev1.Pod{}
	err = api.Get(ctx, name, pod)
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, false, fmt.Errorf("read pod %s: %w", name, err)
	}
	return pod, err == nil && pod.UID == uid && !podstatus.Ended(pod), nil
}

// listClaimants returns the pods of each node in the order of their names, without those that have ended.
func listClaimants(ctx context.Context, api client.Reader, driver string, nodes []*rollout.Node) (map[string][]*corev1.Pod, error) {
	type reservation struct {
		nodePod
		uid types.UID
	}
	reserved := map[reservation]bool{}
	err := stranded.EachClaim(ctx, api, func(claim *resourceapi.ResourceClaim) {
		for _, device := range ptr.Deref(claim.Status.Allocation, resourceapi.AllocationResult{}).Devices.Results {
			// A pool is named after its node.
			if device.Driver != driver || ptr.Deref(device.AdminAccess, false) || !slices.ContainsFunc(nodes, func(n *rollout.Node) bool { return n.Object.Name == device.Pool }) {
				continue
			}
			for _, consumer := range claim.Status.ReservedFor {
				if consumer.APIGroup == "" && consumer.Resource == "pods" {
					reserved[reservation{nodePod{device.Pool, types.NamespacedName{Namespace: claim.Namespace, Name: consumer.Name}}, consumer.UID}] = true
				}
			}
		}
	})
	if err != nil {
		return nil, err
	}
	onNode := map[string][]*corev1.Pod{}
	for _, r := range slices.SortedFunc(maps.Keys(reserved), func(a, b reservation) int { return cmp.Compare(a.pod.String(), b.pod.String()) }) {
		pod, holds, err := readClaimant(ctx, api, r.pod, r.uid)
		if err != nil {
			return nil, err
		}
		if holds {
			onNode[r.node] = append(onNode[r.node], pod)
		}
	}
	return onNode, nil
}
