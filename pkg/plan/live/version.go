package live

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

// serverVersion returns the API server's release of Kubernetes. It is empty if the server has none
// or does not tell: the planner then goes by the kubelets.
func serverVersion(ctx context.Context, client kubernetes.Interface) (string, error) {
	info, err := client.Discovery().ServerVersionWithContext(ctx)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read the version of Kubernetes: %w", err)
	}
	if parsed, err := version.ParseGeneric(info.GitVersion); err != nil || parsed.Major() == 0 {
		return "", nil
	}
	return info.GitVersion, nil
}

// withVersion reads the version again whenever a watch starts, as it does after an upgrade.
func (c *Cache) withVersion(client kubernetes.Interface, start cache.WatchFuncWithContext, changed func(part string)) cache.WatchFuncWithContext {
	return func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
		now, err := serverVersion(ctx, client)
		if err != nil {
			return nil, err
		}
		if before := c.version.Swap(&now); *before != now {
			changed(Common)
		}
		return start(ctx, options)
	}
}
