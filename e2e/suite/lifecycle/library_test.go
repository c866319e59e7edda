package lifecycle

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
)

const (
	// memoryLibrary is the library's path in a container.
	memoryLibrary = "/etc/apportion-share/libapportion-share.so"
	// shareFiles matches a node's files with the size of a share.
	shareFiles = cluster.PluginDir + "/shares/*"
)

const podWithShare = `
apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: default}
spec:
  nodeSelector: {kubernetes.io/hostname: node-a}
  terminationGracePeriodSeconds: 1
  containers: [{name: work, image: %q, command: [sleep, "86400"], resources: {limits: {apportion.dev/gpu-memory: 2500Mi}}}]
`

func (r *release) holdShare(t *testing.T, name string) {
	t.Helper()
	must(t, r.cluster.Apply(t.Context(), fmt.Appendf(nil, podWithShare, name, cluster.BusyboxImage)))
	r.holders[name] = r.awaitPod(t, name)
}

// wantPreloaded checks that each pod's container preloads the memory library, and that the file is there.
func (r *release) wantPreloaded(t *testing.T, pods ...string) {
	t.Helper()
	const list = `[ ! -e /etc/ld.so.preload ] || ls $(cat /etc/ld.so.preload)`
	for _, pod := range pods {
		if got := r.kubectl(t, "exec", pod, "--", "sh", "-c", list); got != memoryLibrary {
			t.Errorf("pod %s preloads %q, want %q", pod, got, memoryLibrary)
		}
	}
}

// listShareFiles returns the [shareFiles] of node-a.
func (r *release) listShareFiles(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob(r.cluster.Node(nodeA).BackingPath(shareFiles))
	must(t, err)
	return files
}

// awaitShareFiles waits until node-a has exactly these [shareFiles].
func (r *release) awaitShareFiles(t *testing.T, want []string) {
	t.Helper()
	eventually(t, fmt.Sprintf("node-a has the files %q", want), func(context.Context) (bool, error) {
		files := r.listShareFiles(t)
		return slices.Equal(files, want), fmt.Errorf("it has %q", files)
	})
}
