package provision

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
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
			o.Unavailable = o.Unavailable || c.Now.Before(p.leftOut[key].until)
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

// nodeClaim builds the NodeClaim for a planned node.
func nodeClaim(name string, pool *karpenterv1.NodePool, planned *simulate.NodeClaim, pods []*corev1.Pod) *karpenterv1.NodeClaim {
	zone, capacityType := planned.Labels[corev1.LabelTopologyZone], planned.Labels[simulate.CapacityTypeLabel]
	template, version := pool.Spec.Template, karpenterv1.GroupVersion.String()
	claim := &karpenterv1.NodeClaim{
		TypeMeta: metav1.TypeMeta{APIVersion: version, Kind: "NodeClaim"},
		ObjectMeta: metav1.ObjectMeta{
			Name:            name,
			Labels:          labels.Merge(template.Labels, labels.Set{karpenterv1.NodePoolLabel: pool.Name, OwnLabel: "true", ReservedLabel: "true"}),
			Annotations:     labels.Merge(template.Annotations, labels.Set{PodsAnnotation: uids(pods), simulate.DoNotDisrupt: "true"}),
			OwnerReferences: []metav1.OwnerReference{{APIVersion: version, Kind: "NodePool", Name: pool.Name, UID: pool.UID}},
		},
		Spec: template.Spec,
	}
	if template.Annotations[simulate.DoNotDisrupt] == "true" {
		claim.Annotations[KeepAnnotation] = "true"
	}
	spec := &claim.Spec
	spec.Taints = append(slices.Clip(spec.Taints), corev1.Taint{Key: ReservedTaint, Value: name, Effect: corev1.TaintEffectNoSchedule})
	if !slices.ContainsFunc(spec.StartupTaints, func(t corev1.Taint) bool { return t.Key == simulate.SlicesPendingTaint }) {
		spec.StartupTaints = append(slices.Clip(spec.StartupTaints), corev1.Taint{Key: simulate.SlicesPendingTaint, Effect: corev1.TaintEffectNoSchedule})
	}
	// Never nvidia.com/gpu: Karpenter would wait for it to appear among the node's allocatable.
	spec.Resources.Requests = corev1.ResourceList{"cpu": *planned.Requests.Cpu(), "memory": *planned.Requests.Memory(), "pods": *planned.Requests.Pods()}
	for name, quantity := range planned.Requests {
		// Providers attach some devices, such as EFA, only if they are requested.
		if strings.Contains(string(name), "/") && name != nvidiaGPU {
			spec.Resources.Requests[name] = quantity
		}
	}

	chosen := map[string][]string{corev1.LabelTopologyZone: {zone}, simulate.CapacityTypeLabel: {capacityType}}
	for _, key := range planned.RequiredLabels {
		chosen[key] = []string{planned.Labels[key]}
	}
	chosen[corev1.LabelInstanceTypeStable] = append([]string{planned.InstanceType}, planned.Fallbacks...)
	spec.Requirements = slices.DeleteFunc(slices.Clone(spec.Requirements), func(r corev1.NodeSelectorRequirement) bool { return chosen[r.Key] != nil })
	for _, key := range slices.Sorted(maps.Keys(chosen)) {
		spec.Requirements = append(spec.Requirements, corev1.NodeSelectorRequirement{Key: key, Operator: corev1.NodeSelectorOpIn, Values: chosen[key]})
	}
	for _, r := range spec.Requirements {
		if value, has := planned.Labels[r.Key]; has && !setByProvider(r.Key) {
			claim.Labels[r.Key] = value
		}
	}
	return claim
}

// setByProvider says whether a label comes with the launch, as opposed to an administrator's own.
func setByProvider(key string) bool {
	domain, _, _ := strings.Cut(key, "/")
	return strings.HasPrefix(domain, "karpenter.") || strings.HasPrefix(domain, "topology.") || slices.Contains([]string{
		"kubernetes.io", "node.kubernetes.io", "eks.amazonaws.com", "kubernetes.azure.com",
	}, domain)
}
