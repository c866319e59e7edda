package main

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/internal/util/kubebugs"
)

// checkFinishedPods returns a warning if so many pods have finished that new claims may have to wait.
func checkFinishedPods(ctx context.Context, c *clients) []string {
	const unchecked = "Whether finished pods delay new claims was not checked: "
	server, err := c.typed.Discovery().ServerVersionWithContext(ctx)
	if err != nil {
		return []string{unchecked + err.Error()}
	}

	finished := kubebugs.FinishedPods{}
	options := metav1.ListOptions{FieldSelector: kubebugs.FinishedSelector, Limit: 500}
	for more := kubebugs.ClaimCache(server.GitVersion) > 0; more; more = options.Continue != "" {
		page, err := c.typed.CoreV1().Pods(corev1.NamespaceAll).List(ctx, options)
		if err != nil {
			return []string{unchecked + err.Error()}
		}

		for i := range page.Items {
			finished.Add(&page.Items[i])
		}
		options.Continue = page.Continue
	}

	if warning := finished.Warning(server.GitVersion); warning != "" {
		return []string{warning + " " + kubebugs.FinishedRemedy}
	}
	return nil
}
