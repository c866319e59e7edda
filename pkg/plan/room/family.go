package room

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
)

// family is pending pods that want the same devices.
type family struct {
	// pod is one of them. problem says why no node can serve its claims, empty if one may.
	pod     *corev1.Pod
	problem string
	// key is equal for families that want the same, even if they have other templates.
	key string
	// resources are its extended resources. A node's device plugin may serve them in place of a claim, so
	// podRequests are by those that it does.
	resources   []corev1.ResourceName
	podRequests map[string]*ledger.PodRequests
}

// familyKey is all of a running pod that its replacement's claims come from.
type familyKey struct{ namespace, templates, extended string }

// extendedOf returns a pod's extended resources, and a text that says how its containers request them.
func extendedOf(pod *corev1.Pod) (names []corev1.ResourceName, text string) {
	var requests []string
	for list, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			for name, amount := range containers[i].Resources.Requests {
				if strings.Contains(string(name), "/") {
					names = append(names, name)
					requests = append(requests, fmt.Sprint(list, i, containers[i].RestartPolicy != nil, name, amount.AsApproximateFloat64()))
				}
			}
		}
	}
	slices.Sort(names)
	slices.Sort(requests)
	return slices.Compact(names), strings.Join(requests, "\n")
}

// newFamily returns that of a pending pod. The error is the context's.
func (s *Search) newFamily(ctx context.Context, pod *corev1.Pod) (*family, error) {
	f := &family{pod: pod, podRequests: map[string]*ledger.PodRequests{}}
	f.resources, f.key = extendedOf(pod)
	podRequests, err := s.podRequestsOn(ctx, f, &corev1.Node{})
	if err != nil {
		return nil, err
	}
	f.key += podRequests.Key
	return f, nil
}

// familyOf returns that of a running pod's replacement, without reading each such pod in full.
func (s *Search) familyOf(ctx context.Context, pod *corev1.Pod) (_ *family, err error) {
	key := familyKey{namespace: pod.Namespace}
	_, key.extended = extendedOf(pod)
	for _, claim := range pod.Spec.ResourceClaims {
		if claim.ResourceClaimTemplateName != nil {
			key.templates += *claim.ResourceClaimTemplateName + " "
		}
	}
	if known := s.families[key]; known != nil {
		return known, nil
	}
	again := s.trial.Replacement(pod)
	f, err := s.newFamily(ctx, again)
	if err == nil && s.trial.Problem(again) == "" { // A pod with a problem of its own may have lost its claims.
		s.families[key] = f
	}
	return f, err
}

// podRequestsOn returns what a family wants of a node's devices. The error is the context's.
func (s *Search) podRequestsOn(ctx context.Context, f *family, node *corev1.Node) (*ledger.PodRequests, error) {
	var served strings.Builder
	for _, name := range f.resources {
		if amount := node.Status.Allocatable[name]; !amount.IsZero() {
			served.WriteString(string(name) + " ")
		}
	}
	if known := f.podRequests[served.String()]; known != nil {
		return known, nil
	}
	podRequests, err := s.reader.PodRequests(ctx, s.trial.Wants(f.pod, node))
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		f.problem, podRequests = err.Error(), &ledger.PodRequests{}
	}
	f.podRequests[served.String()] = podRequests
	return podRequests, nil
}

// fails says whether a selector has failed on a device.
func (f *family) fails() bool {
	for _, podRequests := range f.podRequests {
		if podRequests.Fails() {
			return true
		}
	}
	return false
}
