package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/preempt"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

// decoder returns the whole cached cluster, which must not be modified.
type decoder func() (*live.Objects, error)

func (c *controller) decode() (*live.Objects, error) { return c.cache.Objects() }

// snapshot is the cached cluster, with the followed nodes as they were last read or written.
func (c *controller) snapshot(ctx context.Context, decode decoder) (*preempt.Cluster, error) {
	provisioned, err := c.api.provisioned(ctx)
	if err != nil {
		return nil, fmt.Errorf("list NodeClaims: %w", err)
	}
	objects, err := decode()
	if err != nil {
		return nil, err
	}
	in := objects.Input
	in.Nodes = slices.Clone(in.Nodes)
	for i, node := range in.Nodes {
		if f := c.nodes[node.Name]; f != nil && f.node != nil {
			in.Nodes[i] = f.node
		}
	}
	return &preempt.Cluster{Now: c.now(), Input: in, Provisioned: provisioned}, nil
}

// refresh replaces all that decides about the evictions on a node with what the API server has now.
func (c *controller) refresh(ctx context.Context, in *simulate.Input, site preempt.Site) error {
	node := site.Node.Name
	in.Nodes = append(without(in.Nodes, func(n *corev1.Node) bool { return n.Name == node }), site.Node)

	fresh, claims := map[types.NamespacedName]*corev1.Pod{}, map[types.NamespacedName]bool{}
	for _, pod := range slices.Concat(site.Named, site.Pods) {
		fresh[nameOf(pod)] = pod
		for _, name := range simulate.ClaimNames(pod) {
			claims[name] = true
		}
	}
	in.Pods = without(in.Pods, func(pod *corev1.Pod) bool { return pod.Spec.NodeName == node || fresh[nameOf(pod)] != nil })
	for _, name := range slices.SortedFunc(maps.Keys(fresh), compareNames) {
		in.Pods = append(in.Pods, fresh[name])
	}

	published, err := c.api.slicesOn(ctx, node)
	if err != nil {
		return fmt.Errorf("list its ResourceSlices: %w", err)
	}
	in.Slices = append(without(in.Slices, func(s *resourceapi.ResourceSlice) bool { return ptr.Deref(s.Spec.NodeName, "") == node }), published...)

	cached, err := c.cache.Objects(node)
	if err != nil {
		return err
	}
	for _, claim := range cached.Claims {
		claims[types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name}] = true
	}
	if err := c.refreshClaims(ctx, in, claims); err != nil {
		return err
	}
	return c.refreshBudgets(ctx, in, site)
}

func compareNames(a, b types.NamespacedName) int {
	return slices.Compare([]string{a.Namespace, a.Name}, []string{b.Namespace, b.Name})
}

func (c *controller) refreshClaims(ctx context.Context, in *simulate.Input, names map[types.NamespacedName]bool) error {
	in.Claims = without(in.Claims, func(claim *resourceapi.ResourceClaim) bool {
		return names[types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name}]
	})
	for _, name := range slices.SortedFunc(maps.Keys(names), compareNames) {
		claim, err := c.api.claim(ctx, name)
		if err == nil {
			in.Claims = append(in.Claims, claim)
		} else if !apierrors.IsNotFound(err) {
			return fmt.Errorf("read claim %s: %w", name, err)
		}
	}
	return nil
}

// refreshBudgets reads the budgets of the victims' namespaces, which the evictions for another node
// may just have used.
func (c *controller) refreshBudgets(ctx context.Context, in *simulate.Input, site preempt.Site) error {
	record, _ := reservation.Held(site.Node)
	namespaces := map[string]bool{}
	for _, pod := range site.Pods {
		if slices.ContainsFunc(record.Pods, func(entry reservation.Pod) bool {
			return slices.Contains(slices.Concat(entry.Victims, entry.Awaits), pod.UID)
		}) {
			namespaces[pod.Namespace] = true
		}
	}
	in.DisruptionBudgets = without(in.DisruptionBudgets, func(b *policyv1.PodDisruptionBudget) bool { return namespaces[b.Namespace] })
	for _, namespace := range slices.Sorted(maps.Keys(namespaces)) {
		budgets, err := c.api.budgets(ctx, namespace)
		if err != nil {
			return fmt.Errorf("list the PodDisruptionBudgets of namespace %s: %w", namespace, err)
		}
		in.DisruptionBudgets = append(in.DisruptionBudgets, budgets...)
	}
	return nil
}

func without[T any](all []T, unwanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), unwanted)
}
