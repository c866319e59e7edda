package main

import (
	"context"

	"apportion.dev/apportion/internal/util/kubebugs"
)

// checkFinishedPods returns a warning if so many pods have finished that new claims may have to wait.
func checkFinishedPods(ctx context.Context, c *clients) []string {
	const unchecked = "Whether finished pods delay new claims was not checked: "
	server, err := c.typed.Discovery().ServerVersionWithContext(ctx)
	if err != nil {
		return []string{unchecked + err.Error()}
	}

	if kubebugs.ClaimCache(server.GitVersion) == 0 {
		return nil
	}

	finished := kubebugs.FinishedPods{}
	if err := eachPod(ctx, c, kubebugs.FinishedSelector, finished.Add); err != nil {
		return []string{unchecked + err.Error()}
	}
	if warning := finished.Warning(server.GitVersion); warning != "" {
		return []string{warning + " " + kubebugs.FinishedRemedy}
	}
	return nil
}
