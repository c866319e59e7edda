// Package permission asks the API server what the user may do, before a command begins what it could
// not finish.
package permission

import (
	"context"
	"fmt"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// Rule is verbs on a resource, such as "pods" or "pods/log".
type Rule struct {
	Group, Resource string
	Verbs           []string
}

// Missing returns what the user may not do in a namespace, or in the whole cluster if that is empty,
// each as a verb and a resource.
func Missing(ctx context.Context, client kubernetes.Interface, namespace string, rules []Rule) (missing []string, _ error) {
	for _, rule := range rules {
		resource, subresource, _ := strings.Cut(rule.Resource, "/")
		for _, verb := range rule.Verbs {
			review, err := client.AuthorizationV1().SelfSubjectAccessReviews().Create(ctx, &authorizationv1.SelfSubjectAccessReview{
				Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &authorizationv1.ResourceAttributes{
					Namespace: namespace, Verb: verb, Group: rule.Group, Resource: resource, Subresource: subresource,
				}},
			}, metav1.CreateOptions{})
			if err != nil && namespace == "" {
				return nil, fmt.Errorf("ask for your permissions: %w", err)
			}
			if err != nil {
				return nil, fmt.Errorf("ask for your permissions in namespace %s: %w", namespace, err)
			}
			if !review.Status.Allowed {
				missing = append(missing, verb+" "+rule.Resource)
			}
		}
	}
	return missing, nil
}
