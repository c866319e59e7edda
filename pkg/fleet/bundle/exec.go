package bundle

import (
	"bytes"
	"context"
	"fmt"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"
)

// Exec returns a [Cluster.Exec] that works as kubectl exec does.
func Exec(config *rest.Config, client kubernetes.Interface) func(context.Context, *corev1.Pod, string, []string) ([]byte, error) {
	return func(ctx context.Context, pod *corev1.Pod, container string, command []string) ([]byte, error) {
		url := client.CoreV1().RESTClient().Post().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).SubResource("exec").
			VersionedParams(&corev1.PodExecOptions{Container: container, Command: command, Stdout: true, Stderr: true}, scheme.ParameterCodec).URL()
		executor, err := remotecommand.NewWebSocketExecutor(config, http.MethodGet, url.String())
		if err != nil {
			return nil, err
		}
		var stdout, stderr bounded
		if err := executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdout: &stdout, Stderr: &stderr}); err != nil {
			if ctx.Err() != nil {
				return nil, err // The streams may still be written to.
			}
			return stdout.data, fmt.Errorf("%w: %s", err, bytes.TrimSpace(stderr.data))
		}
		return stdout.data, nil
	}
}

// bounded keeps the first maxBytes that are written to it.
type bounded struct{ data []byte }

func (b *bounded) Write(p []byte) (int, error) {
	b.data = append(b.data, p[:min(len(p), maxBytes-len(b.data))]...)
	return len(p), nil
}
