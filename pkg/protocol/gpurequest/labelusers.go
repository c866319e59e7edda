package gpurequest

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/protocol/allowclaims"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// IsCount reports whether a resource is one of NVIDIA's device plugin.
func IsCount(name corev1.ResourceName) bool {
	return name == gpuCount || name == gpuCount+".shared" || strings.HasPrefix(string(name), "nvidia.com/mig-")
}

// LabelUsers finds the namespaces that need the label for claims. It takes one object at a time, so that
// its caller need not keep them all.
type LabelUsers struct {
	rule     allowclaims.Rule
	settings Settings
	// withCounts need the label only where their counts are converted.
	withClaims, withCounts sets.Set[string]
}

// NewLabelUsers takes the rule and the settings that are, or will be, in effect.
func NewLabelUsers(rule allowclaims.Rule, settings Settings) *LabelUsers {
	return &LabelUsers{rule: rule, settings: settings, withClaims: sets.New[string](), withCounts: sets.New[string]()}
}

// AddClaim notes the namespace of a claim that the rule covers.
func (u *LabelUsers) AddClaim(claim *resourceapi.ResourceClaim) {
	if u.rule.CoversClaim(claim) {
		u.withClaims.Insert(claim.Namespace)
	}
}

// AddTemplate notes the namespace of a template that the rule covers.
func (u *LabelUsers) AddTemplate(template *resourceapi.ResourceClaimTemplate) {
	// The webhook generates a template even for a pod that an installed rule then refuses.
	isLeftover := LooksGenerated(template.Name) && allowclaims.RuleOf(u.rule.Driver, u.rule.Classes).Choice == allowclaims.Labeled
	if !isLeftover && u.rule.CoversDevices(template.Spec.Spec.Devices) {
		u.withClaims.Insert(template.Namespace)
	}
}

// AddPod notes what a pod requests, unless it has ended. A pod's claims must be added too.
func (u *LabelUsers) AddPod(pod *corev1.Pod) {
	if podstatus.Ended(pod) {
		return
	}
	if u.rule.CoversPod(&pod.Spec) || allowclaims.RefusedScheduler(pod) {
		u.withClaims.Insert(pod.Namespace)
	}

	for _, c := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		for name, amount := range c.Resources.Limits {
			switch {
			case amount.IsZero():
			case u.settings.HAMi && IsHAMi(name), IsCount(name) && len(u.settings.modelKeys(pod)) > 0:
				u.withClaims.Insert(pod.Namespace)
			case IsCount(name) || string(name) == u.settings.Resource:
				u.withCounts.Insert(pod.Namespace)
			}
		}
	}
}

// Candidates are all that [LabelUsers.Undecided] may return, for a caller that may not list namespaces.
func (u *LabelUsers) Candidates() []string { return sets.List(u.withClaims.Union(u.withCounts)) }

// Undecided names those of some namespaces that need the label, and about which no administrator has decided.
func (u *LabelUsers) Undecided(namespaces []corev1.Namespace) (names []string) {
	for _, namespace := range namespaces {
		isConverted := u.withCounts.Has(namespace.Name) && u.settings.CountsIn(namespace.Labels)
		if u.rule.AwaitsDecision(&namespace) && (isConverted || u.withClaims.Has(namespace.Name)) {
			names = append(names, namespace.Name)
		}
	}
	return names
}
