package main

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/ownership/report"
)

// allClaims reads the cluster's claims once. All checks run within seconds, so they can share them.
func (o *doctorOptions) allClaims(ctx context.Context, c *clients) ([]resourceapi.ResourceClaim, error) {
	if o.claims != nil {
		return o.claims, nil
	}

	// No check reads the managed fields, which are much of a claim's size.
	claims, err := report.ListAll(ctx, report.Page(c.typed.ResourceV1().ResourceClaims("").List), func(claim *resourceapi.ResourceClaim) *resourceapi.ResourceClaim {
		claim.ManagedFields = nil
		return claim
	})
	if err != nil {
		return nil, err
	}

	o.claims = make([]resourceapi.ResourceClaim, len(claims))
	for i, claim := range claims {
		o.claims[i] = *claim
	}
	return o.claims, nil
}

// eachPod visits the cluster's pods that match a field selector, and keeps only one page of them.
func eachPod(ctx context.Context, c *clients, selector string, visit func(*corev1.Pod)) error {
	options := metav1.ListOptions{FieldSelector: selector, Limit: 500}
	for more := true; more; more = options.Continue != "" {
		page, err := c.typed.CoreV1().Pods(corev1.NamespaceAll).List(ctx, options)
		if err != nil {
			return err
		}
		for i := range page.Items {
			visit(&page.Items[i])
		}
		options.Continue = page.Continue
	}
	return nil
}
