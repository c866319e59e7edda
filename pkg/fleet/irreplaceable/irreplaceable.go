// Package irreplaceable finds running pods whose replacements would be refused, because their namespace
// may not use claims or because no quota counts their DeviceClass. It is pure.
package irreplaceable

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/protocol/allowclaims"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/protocol/memoryquota"
	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// Cluster has what decides about a new pod.
type Cluster struct {
	Rule allowclaims.Rule
	// Installation is nil without the webhook, which checks the quotas.
	Installation *gpurequest.Installation
	// Namespaces are those that could be read. The pods of others are not reported.
	Namespaces []corev1.Namespace
	Claims     []resourceapi.ResourceClaim
	Quotas     []corev1.ResourceQuota
}

// Finder collects the pods that could not be replaced. It takes one pod at a time, so that its caller
// need not keep them all.
type Finder struct {
	rule         allowclaims.Rule
	installation *gpurequest.Installation
	// labels and quotas are by namespace, and claims by the pods for which they are reserved.
	labels map[string]map[string]string
	quotas map[string][]corev1.ResourceQuota
	claims map[types.UID][]*resourceapi.ResourceClaim

	// withoutLabel has the names of pods by their namespace, and withoutKey by the webhook's refusal.
	withoutLabel map[string][]string
	withoutKey   map[string][]string
}

// NewFinder returns a finder that has seen no pod.
func NewFinder(c Cluster) *Finder {
	f := &Finder{
		rule: c.Rule, installation: c.Installation,
		labels: map[string]map[string]string{}, quotas: map[string][]corev1.ResourceQuota{}, claims: map[types.UID][]*resourceapi.ResourceClaim{},
		withoutLabel: map[string][]string{}, withoutKey: map[string][]string{},
	}
	for _, namespace := range c.Namespaces {
		f.labels[namespace.Name] = namespace.Labels
	}
	for _, quota := range c.Quotas {
		f.quotas[quota.Namespace] = append(f.quotas[quota.Namespace], quota)
	}
	for i := range c.Claims {
		for _, user := range c.Claims[i].Status.ReservedFor {
			f.claims[user.UID] = append(f.claims[user.UID], &c.Claims[i])
		}
	}
	return f
}

// Add examines a pod, unless it waits for a node, has ended or is being deleted.
func (f *Finder) Add(pod *corev1.Pod) {
	labels, known := f.labels[pod.Namespace]
	runs := pod.Spec.NodeName != "" && pod.DeletionTimestamp == nil && !podstatus.Ended(pod)
	if !known || !runs {
		return
	}

	name := pod.Namespace + "/" + pod.Name
	if !f.rule.Allows(pod.Namespace, labels) && gpurequest.ReplacementNeedsLabel(f.rule, pod, f.claims[pod.UID]) {
		f.withoutLabel[pod.Namespace] = append(f.withoutLabel[pod.Namespace], name)
	}
	if refusal := f.uncounted(pod, labels); refusal != "" {
		f.withoutKey[refusal] = append(f.withoutKey[refusal], name)
	}
}

// uncounted predicts the webhook's check of quotas for the claims that a replacement would get.
func (f *Finder) uncounted(pod *corev1.Pod, labels map[string]string) string {
	in := f.installation
	isExempt := labels[gpurequest.SiteRulesLabel] == "ignore" || pod.Namespace == f.rule.OwnNamespace
	if in == nil || in.NoSiteRules || isExempt {
		return ""
	}

	// Enforced quotas on GPU memory count every class.
	quotas := f.quotas[pod.Namespace]
	if in.LargestGPU != "" && labels[memoryquota.Label] == "true" && memoryquota.CoverEveryPod(quotas) {
		return ""
	}

	var classes []string
	for _, claim := range f.claims[pod.UID] {
		// A claim that the pod names outlives it, and is checked only at its creation.
		isNamed := slices.ContainsFunc(pod.Spec.ResourceClaims, func(entry corev1.PodResourceClaim) bool {
			return entry.ResourceClaimName != nil && *entry.ResourceClaimName == claim.Name
		})
		if !isNamed {
			classes = append(classes, in.ClassesOf(claim.Spec.Devices)...)
		}
	}
	return in.Uncounted(slices.DeleteFunc(classes, func(class string) bool { return !in.NeedsOwnKey(class) }), quotas)
}

// Group is the pods that could not be replaced for one reason.
type Group struct {
	// Pods are sorted, and have the form namespace/name.
	Pods []string
	// Problem is a sentence about "these running pods", and Remedy says what to do. It ends with a
	// command, so flags can follow it.
	Problem, Remedy string
}

// String is the group as one warning, which ends with the remedy.
func (g Group) String() string {
	return fmt.Sprintf("%s Pods: %s. %s", g.Problem, display.Some(g.Pods, 10), g.Remedy)
}

// Groups returns one group for all pods that lack the label, and then one for each refusal by quotas.
func (f *Finder) Groups() []Group {
	var groups []Group
	if len(f.withoutLabel) > 0 {
		groups = append(groups, Group{
			Pods:    slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(f.withoutLabel))...))),
			Problem: "These running pods could not be replaced, because their namespaces may not use GPU shares, partitions by size or claims.",
			Remedy:  "To allow that, run: " + allowclaims.Command(slices.Collect(maps.Keys(f.withoutLabel))),
		})
	}

	for _, refusal := range slices.Sorted(maps.Keys(f.withoutKey)) {
		groups = append(groups, Group{
			Pods:    slices.Sorted(slices.Values(f.withoutKey[refusal])),
			Problem: "These running pods could not be replaced, because their namespace's quotas lack a key for their DeviceClass.",
			Remedy:  refusal + ". This command prints quotas with the missing keys: apportion preflight -o objects",
		})
	}
	return groups
}
