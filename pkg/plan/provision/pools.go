package provision

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// typesOf returns the instance types as a pool allows them, or an error if it cannot parse the limits.
func (p *Provisioner) typesOf(c *Cluster, pool *karpenterv1.NodePool) ([]*simulate.InstanceType, error) {
	limits, err := limitsOf(pool)
	if err != nil {
		return nil, err
	}
	launched := map[offeringKey]int{}
	for _, claim := range c.NodeClaims {
		if claim.DeletionTimestamp != nil && !claim.Is(karpenterv1.Launched) {
			continue
		}
		offering := offeringOf(claim)
		if offering.pool == pool.Name {
			subtract(limits, p.capacityOf(claim))
		}
		offering.pool = ""
		launched[offering]++
	}
	shared := &simulate.NodePool{Name: pool.Name, Weight: pool.Spec.Weight, Limits: limits}
	var types []*simulate.InstanceType
	for _, known := range p.options.InstanceTypes {
		it := *known
		it.Pool, it.Offerings, it.Taints = shared, nil, slices.Concat(known.Taints, pool.Spec.Template.Spec.Taints)
		if it.Labels = labelsIn(pool, known); it.Labels == nil {
			continue
		}
		for _, o := range known.Offerings {
			key := offeringKey{"", it.Name, o.Zone, o.CapacityType}
			if o.Count != nil {
				used := min(*o.Count, launched[key])
				o.Count, launched[key] = new(*o.Count-used), launched[key]-used
			}
			key.pool = pool.Name
			o.Unavailable = o.Unavailable || slices.ContainsFunc(key.andWider(), func(k offeringKey) bool { return p.paused(c.Now, k) })
			if allows(pool, corev1.LabelTopologyZone, o.Zone) && allows(pool, simulate.CapacityTypeLabel, o.CapacityType) {
				it.Offerings = append(it.Offerings, o)
			}
		}
		if len(it.Offerings) > 0 {
			types = append(types, &it)
		}
	}
	return types, nil
}

const nvidiaGPU = "nvidia.com/gpu"

func limitsOf(pool *karpenterv1.NodePool) (corev1.ResourceList, error) {
	text, own := pool.Annotations[LimitsAnnotation]
	if !own {
		limits := pool.Spec.Limits.DeepCopy()
		if gpus, has := limits[nvidiaGPU]; has {
			limits[simulate.ResourceGPUs] = gpus
			delete(limits, nvidiaGPU)
		}
		return limits, nil
	}
	limits := corev1.ResourceList{}
	for part := range strings.SplitSeq(strings.ReplaceAll(text, " ", ""), ",") {
		name, value, _ := strings.Cut(part, "=")
		quantity, err := resource.ParseQuantity(value)
		if err != nil || !slices.Contains([]string{simulate.ResourceGPUs, simulate.ResourceNodes, "cpu", "memory"}, name) {
			return nil, fmt.Errorf("annotation %s: %q is not a limit; use any of gpus=64,nodes=10,cpu=1000,memory=8Ti", LimitsAnnotation, part)
		}
		limits[corev1.ResourceName(name)] = quantity
	}
	return limits, nil
}

func (p *Provisioner) capacityOf(claim *karpenterv1.NodeClaim) corev1.ResourceList {
	capacity := corev1.ResourceList{simulate.ResourceNodes: resource.MustParse("1"), simulate.ResourceGPUs: claim.Status.Capacity[nvidiaGPU]}
	maps.Copy(capacity, claim.Status.Capacity)
	maps.Copy(capacity, p.typeOf(claim).Capacity)
	return capacity
}

func subtract(limits, used corev1.ResourceList) {
	for name, left := range limits {
		left.Sub(used[name])
		limits[name] = left
	}
}

// labelsIn are the labels that nodes of a type may have in a pool, nil if the pool rules it out.
func labelsIn(pool *karpenterv1.NodePool, it *simulate.InstanceType) map[string][]string {
	all := map[string][]string{}
	for _, r := range pool.Spec.Template.Spec.Requirements {
		if r.Operator == corev1.NodeSelectorOpIn {
			all[r.Key] = r.Values
		}
	}
	all[corev1.LabelOSStable], all[karpenterv1.NodePoolLabel] = []string{string(corev1.Linux)}, []string{pool.Name}
	maps.Copy(all, it.Labels)
	for key, value := range pool.Spec.Template.Labels {
		all[key] = []string{value}
	}
	for key, values := range all {
		all[key] = slices.DeleteFunc(slices.Clone(values), func(value string) bool { return !allows(pool, key, value) })
		if len(values) > 0 && len(all[key]) == 0 {
			return nil
		}
	}
	return all
}

// allows says whether a pool's requirements allow a value of a label.
func allows(pool *karpenterv1.NodePool, key, value string) bool {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{key: value}}}
	for _, r := range pool.Spec.Template.Spec.Requirements {
		strict, orEqual := strings.CutSuffix(string(r.Operator), "e") // Gte and Lte
		if r.Key != key || orEqual && slices.Contains(r.Values, value) {
			continue
		}
		r.Operator = corev1.NodeSelectorOperator(strict)
		selector := &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{r}}}}
		if matches, err := corehelpers.MatchNodeSelectorTerms(node, selector); err != nil || !matches {
			return false
		}
	}
	return true
}

func (r *round) readPools(in *simulate.Input) {
	for _, pool := range r.cluster.NodePools {
		if pool.Labels[PoolLabel] != "true" || pool.DeletionTimestamp != nil {
			continue
		}
		about := aboutKarpenter("NodePool", pool.Name, pool.UID)
		types, err := r.typesOf(r.cluster, pool)
		if err != nil {
			r.complain(about, Misconfigured, "It is not used: "+err.Error())
		} else if len(types) == 0 {
			r.complain(about, Misconfigured, "Its requirements allow none of the provisioner's instance types and offerings")
		}
		r.pools[pool.Name], in.InstanceTypes = pool, append(in.InstanceTypes, types...)
	}
}
