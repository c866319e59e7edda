// Package eviction asks the Eviction API to end a pod, but not a later one with its name. It returns
// the API server's errors as they are.
package eviction

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
)

// Evict evicts a pod. core is a client of the core API group.
func Evict(ctx context.Context, core rest.Interface, pod *corev1.Pod) error {
	return post(ctx, core, pod, nil)
}

// Try returns what [Evict] would, and changes nothing.
func Try(ctx context.Context, core rest.Interface, pod *corev1.Pod) error {
	return post(ctx, core, pod, []string{metav1.DryRunAll})
}

func post(ctx context.Context, core rest.Interface, pod *corev1.Pod, dryRun []string) error {
	options := metav1.NewPreconditionDeleteOptions(string(pod.UID))
	options.DryRun = dryRun
	return core.Post().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).SubResource("eviction").
		// Admission webhooks learn of a dry run only from the request's options.
		VersionedParams(&metav1.CreateOptions{DryRun: dryRun}, scheme.ParameterCodec).
		Body(&policyv1.Eviction{
			APIVersion: "policy/v1", Kind: "Eviction",
			Namespace: pod.Namespace, Name: pod.Name,
			DeleteOptions: options,
		}).
		MaxRetries(0). // A refusal may ask for a retry after 10 seconds, which would hold up the caller.
		Do(ctx).Error()
}
