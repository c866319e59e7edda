package quota

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/protocol/allowclaims"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// ClaimRule says which pods are refused because their namespace may not use claims. For a plan, that
// is a quota of zero.
type ClaimRule struct {
	rule allowclaims.Rule
	// restricted has only namespaces whose labels are known.
	restricted sets.Set[string]
	// reserved has the claims of those namespaces, by the pods that use them.
	reserved map[types.UID][]*resourceapi.ResourceClaim
}

// ClaimRuleOf reads a cluster, which it never changes.
func ClaimRuleOf(in *model.Input) ClaimRule {
	r := ClaimRule{rule: allowclaims.RuleOf("", in.Classes), restricted: sets.New[string](), reserved: map[types.UID][]*resourceapi.ResourceClaim{}}
	for _, namespace := range in.Namespaces {
		if !r.rule.Allows(namespace.Name, namespace.Labels) {
			r.restricted.Insert(namespace.Name)
		}
	}

	for _, claim := range in.Claims {
		if !r.Restricts(claim.Namespace) {
			continue
		}
		for _, user := range claim.Status.ReservedFor {
			r.reserved[user.UID] = append(r.reserved[user.UID], claim)
		}
	}
	return r
}

// Restricts reports whether a namespace is known to lack the label that it needs.
func (r ClaimRule) Restricts(namespace string) bool { return r.restricted.Has(namespace) }

// RefusesReplacement reports whether a pod that has a node could not be replaced.
func (r ClaimRule) RefusesReplacement(pod *corev1.Pod) bool {
	return r.Restricts(pod.Namespace) && gpurequest.ReplacementNeedsLabel(r.rule, pod, r.reserved[pod.UID])
}

// Refuses reports whether a pod that is to be placed would be refused, or one of the claims that it needs.
func (r ClaimRule) Refuses(pod *corev1.Pod, claims []*resourceapi.ResourceClaim) bool {
	if !r.Restricts(pod.Namespace) {
		return false
	}

	// In a plan, a running pod stands for its replacement.
	if pod.Status.Phase == corev1.PodRunning {
		return r.RefusesReplacement(pod)
	}
	if pod.CreationTimestamp.IsZero() && r.rule.CoversPod(&pod.Spec) {
		return true
	}

	// A class need not show that it selects our devices. Then only the scheduler's attempt tells.
	return allowclaims.RefusedScheduler(pod) || slices.ContainsFunc(claims, func(claim *resourceapi.ResourceClaim) bool {
		return r.rule.CoversClaim(claim) && !resourceclaim.IsReservedForPod(pod, claim, false)
	})
}
