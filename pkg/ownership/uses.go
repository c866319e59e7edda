package ownership

import (
	"iter"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// reference is how a pod refers to a claim of its namespace.
type reference struct {
	claim string
	// entry is the claim's name in the pod, empty for the claim for extended resources.
	entry string
	// made is true for a claim that was made for the pod, as its status says: from a template,
	// or for extended resources. Otherwise the spec names the claim, which anybody who makes
	// pods can write.
	made bool
}

// references are all of a pod's references, in the order of its spec.
func references(pod *corev1.Pod) iter.Seq[reference] {
	return func(yield func(reference) bool) {
		made := map[string]*string{}
		for _, status := range pod.Status.ResourceClaimStatuses {
			if status.ResourceClaimName != nil {
				made[status.Name] = status.ResourceClaimName
			}
		}
		for _, entry := range pod.Spec.ResourceClaims {
			claim := entry.ResourceClaimName
			if claim == nil && entry.ResourceClaimTemplateName != nil {
				claim = made[entry.Name]
			}
			if claim != nil && !yield(reference{claim: *claim, entry: entry.Name, made: entry.ResourceClaimName == nil}) {
				return
			}
		}
		if extended := pod.Status.ExtendedResourceClaimStatus; extended != nil {
			yield(reference{claim: extended.ResourceClaimName, made: true})
		}
	}
}

// hasReference says whether a pod has a reference that matches.
func hasReference(pod *corev1.Pod, matches func(reference) bool) bool {
	for r := range references(pod) {
		if matches(r) {
			return true
		}
	}
	return false
}

// HasClaims says whether a pod refers to claims, or has one for extended resources.
func HasClaims(pod *corev1.Pod) bool {
	return len(pod.Spec.ResourceClaims) > 0 || pod.Status.ExtendedResourceClaimStatus != nil
}

// ClaimsOf returns the names of the claims that a pod refers to, in its namespace.
func ClaimsOf(pod *corev1.Pod) []string {
	var names []string
	for r := range references(pod) {
		names = append(names, r.claim)
	}
	return names
}

// Refers says whether a pod refers to the claim of that name in its namespace: by name,
// by a template, or for extended resources.
func Refers(pod *corev1.Pod, namespace, claim string) bool {
	return pod.Namespace == namespace && hasReference(pod, func(r reference) bool { return r.claim == claim })
}

// UsesRequest says whether any container of a pod gets the devices of a request, of the claim of
// that name in its namespace.
func UsesRequest(pod *corev1.Pod, claim, request string) bool {
	return len(containersOf(pod, claim, request)) > 0
}

// uses says which containers of a pod use one request of a claim.
type uses struct {
	// request is the request's name without subrequest, as pods name it.
	request string
	// entries are the names that the claim has in the pod.
	entries map[string]bool
	// containers are the containers whose extended resources the request is for.
	containers map[string]bool
}

// find fills the empty maps with what a pod says about a request of a claim.
func (u *uses) find(pod *corev1.Pod, claim string) {
	for r := range references(pod) {
		if r.claim == claim {
			u.entries[r.entry] = true
		}
	}
	if extended := pod.Status.ExtendedResourceClaimStatus; extended != nil && extended.ResourceClaimName == claim {
		for _, mapping := range extended.RequestMappings {
			if mapping.RequestName == u.request {
				u.containers[mapping.ContainerName] = true
			}
		}
	}
}

// by says whether a container with a name and claims uses the request. A container
// that names no request uses all of the claim.
func (u *uses) by(container string, claims []corev1.ResourceClaim) bool {
	return u.containers[container] || slices.ContainsFunc(claims, func(c corev1.ResourceClaim) bool {
		return (c.Request == "" || c.Request == u.request) && u.entries[c.Name]
	})
}
