package snapshot

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
)

// Anybody who may create a pod can write what is checked here, and the API server accepts it. These
// limits are far above what workloads need. They bound the work that no time limit can interrupt, and
// the work that one pod causes for others.
const (
	// maxItems bounds each list of a pod.
	maxItems = 1000
	// maxRequirements and maxValues bound a pod's node selector and node affinity together.
	maxRequirements, maxValues = 256, 5000
	// maxLabelKeys bounds the node labels that all pods of a namespace name.
	maxLabelKeys = 1000
	// maxReasonBytes bounds a reason, which may quote what users wrote.
	maxReasonBytes = 1000
)

// beyondLimits says which limit a pod, or its namespace with it, exceeds; empty if none.
func (s *Snapshot) beyondLimits(pod *corev1.Pod) string {
	if problem := oversized(pod); problem != "" {
		return Brief(problem)
	}
	var keys []string
	for _, r := range RequirementsOf(SelectorsOf(pod)) {
		keys = append(keys, r.Key)
	}
	if err := s.admitKeys(pod.Namespace, keys); err != nil {
		return err.Error()
	}
	return ""
}

// oversized says which limit a pod exceeds, empty if none.
func oversized(pod *corev1.Pod) string {
	if name := noderesources.RequestOutOfRange(pod); name != "" {
		return fmt.Sprintf("its request for %s is out of range: specify %s", name, noderesources.Range)
	}
	resources, ports := 0, 0
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			resources, ports = resources+len(containers[i].Resources.Requests), ports+len(containers[i].Ports)
		}
	}
	requirements, values := 0, 0
	for _, selector := range SelectorsOf(pod) {
		for _, term := range selector.NodeSelectorTerms {
			requirements += max(1, len(term.MatchExpressions)+len(term.MatchFields))
			for _, r := range term.MatchExpressions {
				values += len(r.Values)
			}
		}
	}
	for _, list := range []struct {
		what       string
		have, most int
	}{
		{"containers", len(pod.Spec.InitContainers) + len(pod.Spec.Containers), maxItems},
		{"requests for resources", resources, maxItems},
		{"ports", ports, maxItems},
		{"volumes", len(pod.Spec.Volumes), maxItems},
		{"claims", len(pod.Spec.ResourceClaims), maxItems},
		{"tolerations", len(pod.Spec.Tolerations), maxItems},
		{"requirements in its node selector and affinity", requirements, maxRequirements},
		{"values in its node selector and affinity", values, maxValues},
	} {
		if list.have > list.most {
			return fmt.Sprintf("it has %d %s: specify at most %d", list.have, list.what, list.most)
		}
	}
	return ""
}

// CEL cannot be interrupted while it parses or compares a quantity, and charges little for that. So the
// text of a quantity must be visible: a short literal with a short exponent, or a device's attribute.
var (
	quantityCall = regexp.MustCompile(`\b(?:quantity|isQuantity)(?:\s|//.*)*\(`)
	plainAmount  = regexp.MustCompile(`^\s*(?:r?['"][^'"\\eE]{0,64}(?:[eE][+-]?\d{0,2}[a-zA-Z]*)?['"]|device\.attributes(?:\[['"][\w./-]*['"]\]|\.\w+)+)\s*\)`)
)

// oversizedClaim says which limit a claim exceeds, empty if none.
func oversizedClaim(claim *resourceapi.ResourceClaim) string {
	for _, r := range AlternativesOf(claim) {
		if r.Capacity != nil {
			if name := noderesources.OutOfRange(r.Capacity.Requests); name != "" {
				return fmt.Sprintf("claim %s asks for an amount of %s that is out of range: specify %s", claim.Name, name, noderesources.Range)
			}
		}
		for _, selector := range r.Selectors {
			if selector.CEL == nil {
				continue
			}
			if problem := oversizedSelector(selector.CEL.Expression); problem != "" {
				return fmt.Sprintf("claim %s has a selector %s", claim.Name, problem)
			}
		}
	}
	return ""
}

func oversizedSelector(expression string) string {
	if len(expression) > resourceapi.CELSelectorExpressionMaxLength {
		return fmt.Sprintf("of %d bytes: specify at most %d", len(expression), resourceapi.CELSelectorExpressionMaxLength)
	}
	if !strings.Contains(expression, "uantity") {
		return ""
	}
	for _, call := range quantityCall.FindAllStringIndex(expression, -1) {
		if !plainAmount.MatchString(expression[call[1]:]) {
			return `with a quantity that is computed or out of range: write it like quantity("40Gi")`
		}
	}
	return ""
}

// AlternativesOf returns all requests and subrequests of a claim, in one form.
func AlternativesOf(claim *resourceapi.ResourceClaim) (all []resourceapi.DeviceSubRequest) {
	for i := range claim.Spec.Devices.Requests {
		all = append(all, deviceset.Alternatives(&claim.Spec.Devices.Requests[i])...)
	}
	return all
}

// boundedClaims returns the claims with what their allocations consume brought into range.
func boundedClaims(claims []*resourceapi.ResourceClaim) []*resourceapi.ResourceClaim {
	outOfRange := func(r resourceapi.DeviceRequestAllocationResult) bool {
		return noderesources.OutOfRange(r.ConsumedCapacity) != ""
	}
	claims = slices.Clone(claims)
	for i, claim := range claims {
		if claim.Status.Allocation == nil || !slices.ContainsFunc(claim.Status.Allocation.Devices.Results, outOfRange) {
			continue
		}
		claims[i] = claim.DeepCopy()
		for _, result := range claims[i].Status.Allocation.Devices.Results {
			noderesources.Bound(result.ConsumedCapacity)
		}
	}
	return claims
}

// admitKeys counts the node labels that a pod names against its namespace. Each launch option pays for
// each of them.
func (s *Snapshot) admitKeys(namespace string, keys []string) error {
	var added []string
	for _, key := range keys {
		if !s.labelKeys[namespace].Has(key) {
			added = append(added, key)
		}
	}
	switch {
	case len(added) == 0:
	case len(s.labelKeys[namespace])+len(added) > maxLabelKeys:
		return fmt.Errorf("the pods of namespace %s name more than %d different labels of nodes", namespace, maxLabelKeys)
	case s.labelKeys[namespace] == nil:
		s.labelKeys[namespace] = sets.New(added...)
	default:
		s.labelKeys[namespace].Insert(added...)
	}
	s.NamedKeys.Insert(added...)
	return nil
}

// Brief cuts the middle out of a long reason. Its end often says what to do.
func Brief(reason string) string {
	if len(reason) <= maxReasonBytes {
		return reason
	}
	const gap, tail = " ... ", maxReasonBytes / 4
	return strings.ToValidUTF8(reason[:maxReasonBytes-tail-len(gap)]+gap+reason[len(reason)-tail:], "")
}
