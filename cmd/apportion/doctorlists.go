package main

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// doctorPage is the most objects that one request asks for.
const doctorPage = 500

// allClaims reads the cluster's claims once for all checks, which take only moments.
func (o *doctorOptions) allClaims(ctx context.Context, c *clients) ([]resourceapi.ResourceClaim, error) {
	if o.claims != nil {
		return o.claims, nil
	}

	claims := []resourceapi.ResourceClaim{}
	options := metav1.ListOptions{Limit: doctorPage}
	for more := true; more; more = options.Continue != "" {
		page, err := c.typed.ResourceV1().ResourceClaims(corev1.NamespaceAll).List(ctx, options)
		if err != nil {
			return nil, err
		}
		claims = append(claims, page.Items...)
		options.Continue = page.Continue
	}

	o.claims = claims
	return claims, nil
}

// eachPod visits the cluster's pods that match a field selector, and keeps only one page of them.
func eachPod(ctx context.Context, c *clients, selector string, visit func(*corev1.Pod)) error {
	options := metav1.ListOptions{FieldSelector: selector, Limit: doctorPage}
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
