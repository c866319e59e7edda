package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/fleet/autoscaler"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/protocol/memoryquota"
	"apportion.dev/apportion/pkg/protocol/nodepool"
	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/pages"
)

const gibibyte = 1 << 30

// pools has the pool of each node and of each namespace, and the teams' guarantees.
type pools struct {
	ofNode, ofNamespace map[string]string
	// guaranteed has bytes by pool. The empty name stands for all pools together.
	guaranteed map[string]int64
	// without are the teams that have no pool.
	without []string
}

// checkPools warns of what defeats a team's guarantee.
func (c *cluster) checkPools(ctx context.Context) (found Findings, _ error) {
	p, err := c.readPools(ctx)
	if err != nil {
		return found, err
	}
	if len(p.without) > 0 && len(p.ofNamespace) > 0 {
		found.Warnings = append(found.Warnings, fmt.Sprintf("These teams have a guarantee and no node pool, so their pods can take the nodes of other teams: %s. Run %s label namespace %s %s=POOL",
			display.Some(p.without, 5), c.kubectl(), p.without[0], nodepool.Label))
	}

	outside, outsideErr := c.outsideTheirPools(ctx, p)
	if len(outside) > 0 {
		found.Warnings = append(found.Warnings, "These pods hold GPUs outside their node pool, where the pool's teams cannot evict them: "+display.Some(outside, 5)+". Restart them.")
	}
	excess, err := c.excessGuarantees(ctx, p)
	found.Warnings = append(found.Warnings, excess...)
	return found, errors.Join(outsideErr, err)
}

func (c *cluster) readPools(ctx context.Context) (pools, error) {
	p := pools{ofNode: map[string]string{}, ofNamespace: map[string]string{}, guaranteed: map[string]int64{}}
	for _, node := range c.nodes {
		p.ofNode[node.Name] = node.Labels[nodepool.Label]
	}

	quotas := map[string][]corev1.ResourceQuota{}
	all, _ := c.allQuotas(ctx) // checkAdmission reports the error.
	for _, quota := range all {
		if memoryquota.Limits(&quota) {
			quotas[quota.Namespace] = append(quotas[quota.Namespace], quota)
		}
	}
	if len(quotas) == 0 && !slices.ContainsFunc(c.nodes, func(node corev1.Node) bool { return p.ofNode[node.Name] != "" }) {
		return p, nil
	}

	return p, pages.Each(ctx, c.Client.CoreV1().Namespaces().List, metav1.ListOptions{}, func(namespace *corev1.Namespace) {
		home := namespace.Labels[nodepool.Label]
		if home != "" {
			p.ofNamespace[namespace.Name] = home
		}
		if namespace.Labels[memoryquota.Label] != "true" {
			return
		}

		guarantees := memoryquota.Guarantees(quotas[namespace.Name], home)
		for pool, bytes := range guarantees {
			p.guaranteed[""] += bytes
			if pool != "" {
				p.guaranteed[pool] += bytes
			}
		}
		if guarantees[""] > 0 {
			p.without = append(p.without, namespace.Name)
		}
	})
}

func (c *cluster) outsideTheirPools(ctx context.Context, p pools) (outside []string, err error) {
	if len(p.ofNamespace) == 0 {
		return nil, nil
	}

	claims, _ := c.allClaims(ctx) // checkAdmission reports the error.
	holders := sets.New[types.UID]()
	for _, claim := range claims {
		isOurs := func(result resourceapi.DeviceRequestAllocationResult) bool {
			return result.Driver == c.Driver && !ptr.Deref(result.AdminAccess, false)
		}
		if claim.Status.Allocation != nil && slices.ContainsFunc(claim.Status.Allocation.Devices.Results, isOurs) {
			for _, consumer := range claim.Status.ReservedFor {
				holders.Insert(consumer.UID)
			}
		}
	}

	err = c.eachPod(ctx, "status.phase="+string(corev1.PodRunning), func(pod *corev1.Pod) {
		pool := nodepool.OfClass(pod.Spec.PriorityClassName, p.ofNamespace[pod.Namespace])
		if pool != "" && pool != p.ofNode[pod.Spec.NodeName] && holders.Has(pod.UID) && pod.DeletionTimestamp == nil {
			outside = append(outside, pod.Namespace+"/"+pod.Name)
		}
	})
	return outside, err
}

// excessGuarantees says nothing where an autoscaler may add the missing nodes.
func (c *cluster) excessGuarantees(ctx context.Context, p pools) (warnings []string, _ error) {
	if len(p.guaranteed) == 0 {
		return nil, nil
	}
	sizes, unknown, err := c.poolSizes(ctx, p)
	if err != nil {
		return nil, err
	}

	// If each team has a pool, the pools' own sums say it all.
	if len(p.without) == 0 {
		delete(p.guaranteed, "")
	}
	for _, pool := range slices.Sorted(maps.Keys(p.guaranteed)) {
		if p.guaranteed[pool] > sizes[pool] && !unknown.Has(pool) {
			where := "the cluster"
			if pool != "" {
				where = "the node pool " + pool
			}
			warnings = append(warnings, fmt.Sprintf("The guarantees in %s add up to %s, but its GPUs have %s, so a pod can wait within its guarantee. Lower a guarantee, or add nodes.",
				where, resource.NewQuantity(p.guaranteed[pool], resource.BinarySI), resource.NewQuantity(sizes[pool], resource.BinarySI)))
		}
	}
	if len(warnings) == 0 {
		return nil, nil
	}
	if scales, err := c.autoscales(ctx); scales || err != nil {
		return nil, err
	}
	return warnings, nil
}

// poolSizes rounds each GPU up to whole Gi, as people do when they divide a pool. The size of a pool is
// unknown while one of its nodes does not publish all of its GPUs.
func (c *cluster) poolSizes(ctx context.Context, p pools) (sizes map[string]int64, unknown sets.Set[string], _ error) {
	published := map[string][]*resourceapi.ResourceSlice{}
	err := c.eachSlice(ctx, c.Driver, sets.KeySet(p.ofNode), func(node string, slice *resourceapi.ResourceSlice) {
		published[node] = append(published[node], slice)
	})

	sizes, unknown = map[string]int64{}, sets.New[string]()
	for _, node := range c.gpuNodes {
		units := deviceset.New(deviceset.Newest(published[node.Name])).Units
		for pool := range sets.New("", p.ofNode[node.Name]) {
			for _, unit := range units {
				_, memory := deviceset.MemoryOf(c.Driver, unit.Whole())
				sizes[pool] += (memory.Value.Value() + gibibyte - 1) / gibibyte * gibibyte
			}
			if len(units) < max(1, int(node.Status.GPUs)) {
				unknown.Insert(pool)
			}
		}
	}
	return sizes, unknown, err
}

func (c *cluster) autoscales(ctx context.Context) (bool, error) {
	if _, err := c.Client.Discovery().ServerResourcesForGroupVersion("karpenter.sh/v1"); !apierrors.IsNotFound(err) {
		return err == nil, err
	}
	namespace, err := autoscaler.Find(ctx, c.Client.CoreV1(), autoscaler.AllNamespaces)
	return namespace != "", err
}
