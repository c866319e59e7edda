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
	"apportion.dev/apportion/pkg/util/display"
)

// makeNodes creates the NodeClaims of a plan.
func (r *round) makeNodes(plan *simulate.Plan) {
	// All planned types are charged before any NodeClaim may allow a larger one.
	for _, planned := range plan.NodeClaims {
		pool := r.pools[planned.Pool]
		subtract(pool.left, pool.types[planned.InstanceType].Capacity)
	}
	for i := range plan.NodeClaims {
		planned := &plan.NodeClaims[i]
		pods := r.newcomers(planned.Pods)
		claim := nodeClaim(r.nameOf(planned, pods), r.pools[planned.Pool], planned, pods)
		message := fmt.Sprintf("NodeClaim %s was created for this pod: %s", claim.Name, offeringOf(claim))
		if others := valuesOf(claim, corev1.LabelInstanceTypeStable)[1:]; len(others) > 0 {
			message += "; Karpenter may launch " + display.Some(others, 5) + " instead"
		}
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
func nodeClaim(name string, pool *poolView, planned *simulate.NodeClaim, pods []*corev1.Pod) *karpenterv1.NodeClaim {
	template, version := pool.Spec.Template, karpenterv1.GroupVersion.String()
	claim := &karpenterv1.NodeClaim{
		APIVersion: version, Kind: "NodeClaim",
		Name:            name,
		Labels:          labels.Merge(template.Labels, labels.Set{karpenterv1.NodePoolLabel: pool.Name, OwnLabel: "true", ReservedLabel: "true"}),
		Annotations:     labels.Merge(template.Annotations, labels.Set{PodsAnnotation: uids(pods), simulate.DoNotDisrupt: "true"}),
		OwnerReferences: []metav1.OwnerReference{{APIVersion: version, Kind: "NodePool", Name: pool.Name, UID: pool.UID}},
		Spec:            template.Spec,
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
	maps.Copy(claim.Labels, spec.NodeClassLabel())
	maps.Copy(claim.Labels, pool.ownLabels(planned))
	spec.Resources.Requests = pool.requestsOf(planned)
	chosen := pool.choices(planned, pods)
	spec.Requirements = slices.DeleteFunc(slices.Clone(spec.Requirements), func(r corev1.NodeSelectorRequirement) bool { return chosen[r.Key] != nil })
	for _, key := range slices.Sorted(maps.Keys(chosen)) {
		spec.Requirements = append(spec.Requirements, corev1.NodeSelectorRequirement{Key: key, Operator: corev1.NodeSelectorOpIn, Values: chosen[key]})
		if !setByProvider(key) {
			claim.Labels[key] = chosen[key][0]
		}
	}
	return claim
}

// efa is attached to a machine only if its NodeClaim requests it.
const efa = "vpc.amazonaws.com/efa"

// requestsOf never has nvidia.com/gpu: Karpenter would wait for it to appear among the node's allocatable.
func (p *poolView) requestsOf(planned *simulate.NodeClaim) corev1.ResourceList {
	requests := corev1.ResourceList{"cpu": *planned.Requests.Cpu(), "memory": *planned.Requests.Memory(), "pods": *planned.Requests.Pods()}
	for name, quantity := range planned.Requests {
		// Providers attach some devices, such as EFA, only if they are requested. They know the size
		// of the disk, which the catalog does not, and launch nothing if it is too small.
		if strings.Contains(string(name), "/") && name != nvidiaGPU || name == corev1.ResourceEphemeralStorage && p.open[planned.InstanceType] {
			requests[name] = quantity
		}
	}
	return requests
}

// undecided says that Karpenter has yet to choose what a NodeClaim becomes. It does so within seconds,
// and until then no further pod can count on the node.
func (r *round) undecided(claim *karpenterv1.NodeClaim) bool {
	return !claim.Is(karpenterv1.Launched) && len(r.typeOf(claim).Offerings) == 0
}

// reservedNode is a NodeClaim's node as its pods will find it.
func (r *round) reservedNode(claim *karpenterv1.NodeClaim, node *corev1.Node) *corev1.Node {
	if node == nil || !claim.Is(karpenterv1.Initialized) {
		it, name, offering := r.typeOf(claim), claim.Name, offeringOf(claim)
		if pool := r.pools[offering.pool]; pool != nil && pool.types[it.Name] != nil {
			it = pool.types[it.Name]
		}
		if node != nil {
			name = node.Name
		}
		// The plan took storage as unlimited unless the instance type names it.
		room := corev1.ResourceList{corev1.ResourceEphemeralStorage: resource.MustParse("1Ei")}
		maps.Copy(room, it.Allocatable)
		if _, requested := claim.Spec.Resources.Requests[efa]; !requested {
			delete(room, efa)
		}
		node = &corev1.Node{Spec: corev1.NodeSpec{Taints: slices.Concat(claim.Spec.Taints, it.Taints)}, Status: corev1.NodeStatus{Allocatable: room}}
		node.Name, node.Labels = name, map[string]string{corev1.LabelOSStable: string(corev1.Linux)}
		for _, known := range []map[string][]string{it.Labels, it.LabelsOf(simulate.Offering{Zone: offering.zone, CapacityType: offering.capacityType})} {
			for key, values := range known {
				if len(values) == 1 {
					node.Labels[key] = values[0]
				}
			}
		}
		maps.Copy(node.Labels, labelsOf(claim))
		node.Labels[corev1.LabelHostname] = name
	}
	node.Spec.Taints = slices.DeleteFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.Key == simulate.SlicesPendingTaint })
	r.nodes[node.Name] = node
	return node
}
