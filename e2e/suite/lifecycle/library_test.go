package lifecycle

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
)

// withHAMiCore has this meaning only for 0.15.0.
const withHAMiCore = "memoryLibrary.enabled=true"

// These are the paths of the libraries in a container.
const (
	hamiCore      = "/.apportion/libvgpu.so"
	memoryLibrary = "/etc/apportion-share/libapportion-share.so"
)

// podWithShare has no claim of its own, because a container with other devices does not get HAMi-core.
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

// holdWithHAMiCore puts a stand-in for HAMi-core on the nodes, and starts a holder that gets it.
func (r *release) holdWithHAMiCore(t *testing.T) {
	for _, node := range r.cluster.Nodes() {
		dir := node.BackingPath(cluster.PluginDir + "/memory-library")
		must(t, os.MkdirAll(dir, 0o755))

		// 0.15.0 accepts any library that exports this function.
		compiler := exec.CommandContext(t.Context(), "gcc", "-shared", "-fPIC", "-xc", "-", "-o", filepath.Join(dir, "libvgpu.so"))
		compiler.Stdin = strings.NewReader("int cuMemAlloc_v2(void) { return 0; }")
		if output, err := compiler.CombinedOutput(); err != nil {
			t.Fatalf("gcc: %v: %s", err, output)
		}
	}

	r.holdShare(t, "hami-core")
	r.wantPreloaded(t, map[string]string{"hami-core": hamiCore})
}

// wantPreloaded checks which library each pod's container preloads, and that the file is there. The
// empty path stands for none.
func (r *release) wantPreloaded(t *testing.T, libraries map[string]string) {
	t.Helper()
	const list = `[ ! -e /etc/ld.so.preload ] || ls $(cat /etc/ld.so.preload)`
	for _, pod := range slices.Sorted(maps.Keys(libraries)) {
		if got := r.kubectl(t, "exec", pod, "--", "sh", "-c", list); got != libraries[pod] {
			t.Errorf("pod %s preloads %q, want %q", pod, got, libraries[pod])
		}
	}
}

// awaitShareFiles waits until node-a has that many files with the size of a share.
func (r *release) awaitShareFiles(t *testing.T, want int) {
	t.Helper()
	eventually(t, fmt.Sprintf("node-a has %d files of shares", want), func(context.Context) (bool, error) {
		files, err := filepath.Glob(r.cluster.Node(nodeA).BackingPath(cluster.PluginDir + "/shares/*"))
		must(t, err)
		return len(files) == want, fmt.Errorf("it has %q", files)
	})
}
