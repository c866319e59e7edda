package provision

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

func (r *round) makeNodes(plan *simulate.Plan) {
	for i := range plan.NodeClaims {
		planned := &plan.NodeClaims[i]
		pods := r.newcomers(planned.Pods)
		claim := nodeClaim(r.nameOf(planned, pods), r.pools[planned.Pool], planned, pods)
		message := fmt.Sprintf("NodeClaim %s is made for it: %s", claim.Name, offeringOf(claim))
		r.steps = append(r.steps, Step{Create: claim, Event: Event{NodePlanned, message, aboutPods(pods...)}})
	}
}

// nameOf gives the same name to the same node for the same pods, so the API server refuses a duplicate. A
// listed NodeClaim of that name is done with these pods, or they would not have been planned for.
func (r *round) nameOf(planned *simulate.NodeClaim, pods []*corev1.Pod) string {
	for try := 0; ; try++ {
		hash := sha256.Sum256(fmt.Appendln(nil, try, planned.Pool, planned.InstanceType, planned.Labels[corev1.LabelTopologyZone], planned.Labels[simulate.CapacityTypeLabel], uids(pods)))
		name := fmt.Sprintf("%s-%x", strings.TrimRight(planned.Pool[:min(len(planned.Pool), 40)], ".-"), hash[:6])
		if !slices.ContainsFunc(r.cluster.NodeClaims, func(c *karpenterv1.NodeClaim) bool { return c.Name == name }) {
			return name
		}
	}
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
	if claim.Labels[devicePluginLabel] == "" {
		claim.Labels[devicePluginLabel] = "false"
	}
	spec := &claim.Spec
	spec.Taints = append(slices.Clip(spec.Taints), corev1.Taint{Key: ReservedTaint, Value: launching, Effect: corev1.TaintEffectNoSchedule})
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

// reservedNode is a NodeClaim's node as its pods will find it.
func (r *round) reservedNode(claim *karpenterv1.NodeClaim, node *corev1.Node) *corev1.Node {
	if node == nil || !claim.Is(karpenterv1.Initialized) {
		it, name := r.typeOf(claim), claim.Name
		if node != nil {
			name = node.Name
		}
		// The plan took storage as unlimited unless the instance type names it.
		room := corev1.ResourceList{corev1.ResourceEphemeralStorage: resource.MustParse("1Ei")}
		maps.Copy(room, it.Allocatable)
		node = &corev1.Node{Spec: corev1.NodeSpec{Taints: slices.Concat(claim.Spec.Taints, it.Taints)}, Status: corev1.NodeStatus{Allocatable: room}}
		node.Name, node.Labels = name, labelsOf(claim)
		node.Labels[corev1.LabelHostname], node.Labels[corev1.LabelOSStable] = name, string(corev1.Linux)
		for key, values := range it.Labels {
			if len(values) == 1 {
				node.Labels[key] = values[0]
			}
		}
	}
	node.Spec.Taints = slices.DeleteFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.Key == simulate.SlicesPendingTaint })
	r.nodes[node.Name] = node
	return node
}
