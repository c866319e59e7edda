package lifecycle

import (
	"slices"
	"strings"
	"testing"
)

// tool brings the cluster to what Git says.
type tool interface {
	// sync installs or upgrades, with values as for --set.
	sync(t *testing.T, values ...string)
	remove(t *testing.T)
}

func TestGitOps(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	r := newRelease(t)
	r.kubectl(t, "create", "namespace", namespace)
	r.step(t, "Flux", func(t *testing.T) { r.followGit(t, newFlux(t, r)) })
	r.step(t, "Argo CD", func(t *testing.T) {
		git := &argo{release: r}
		r.syncsNeverBlock(t, git)
		r.followGit(t, git)
	})
	r.step(t, "kubectl", r.applyWithHooks)
}

func (r *release) followGit(t *testing.T, git tool) {
	const replicas = "sharing.replicas=4"
	git.sync(t, replicas)
	r.hold(t)
	daemonSet := []string{"get", "daemonset", "apportion-kubelet-plugin", "--namespace", namespace, "--output=jsonpath={.metadata.uid}"}
	uid := r.kubectl(t, daemonSet...)
	token := r.token(t)
	// Each value is set by one manager, and removed under the other.
	for _, commit := range []struct {
		values           []string
		replicas, fleets string
	}{
		{[]string{replicas, withOperator}, "4 4", "default"},
		{[]string{"sharing.maxShares=8", withOperator}, "1 1", "default"},
		{[]string{"sharing.maxShares=8"}, "1 1", ""},
		{[]string{replicas}, "4 4", ""}, // A revert to the first commit.
		{[]string{withOperator}, "1 1", "default"},
	} {
		git.sync(t, commit.values...)
		if r.token(t) != token {
			t.Error("a sync has changed the scrapers' token")
		}
		r.awaitOutput(t, commit.fleets, "get", "gpufleets", "--output=jsonpath={.items[*].metadata.name}")
		r.awaitOutput(t, commit.replicas, "get", "nodes", `--output=jsonpath={.items[*].metadata.labels.nvidia\.com/gpu\.replicas}`)
		maxShares := map[bool]string{true: "8"}[slices.Contains(commit.values, "sharing.maxShares=8")]
		r.awaitOutput(t, maxShares, append(daemonSet[:5:5], `--output=jsonpath={..env[?(@.name=="SHARING_MAX_SHARES")].value}`)...)
		r.awaitPlugins(t, current)
		if now := r.kubectl(t, daemonSet...); now != uid {
			t.Fatalf("with %v the plugin's DaemonSet was deleted", commit.values)
		}
	}
	r.holdersKeptRunning(t)
	r.stop(t, "holder-a", "holder-b")
	r.holders = nil
	git.remove(t)
	r.awaitNothingLeft(t)
}

// Argo CD starts no sync until the last one has ended, so one that waited would block its own revert.
func (r *release) syncsNeverBlock(t *testing.T, git tool) {
	git.sync(t)
	r.awaitPlugins(t, current)

	git.sync(t, failsEarly)
	r.awaitCrashLoop(t)
	git.sync(t)
	r.awaitPlugins(t, current)

	node := r.cluster.Node(nodeB)
	must(t, node.StopKubelet(t.Context()))
	r.awaitOutput(t, "1 1", "get", "daemonsets", "--namespace", namespace, "--output=jsonpath={.items[*].status.numberReady}")
	git.sync(t, "podLabels.commit=next")
	must(t, node.StartKubelet(t.Context()))
	r.awaitPlugins(t, current)
}

// applyWithHooks applies all of "helm template", so that every hook runs at once.
func (r *release) applyWithHooks(t *testing.T) {
	_, err := r.cluster.RunKubectl(t.Context(), r.render(t), "apply", "--server-side", "--force-conflicts", "--filename=-")
	must(t, err)
	r.kubectl(t, "wait", "--namespace", namespace, "--for=condition=Complete", "--timeout=3m", "job/apportion-post-delete")
	r.awaitPlugins(t, current)
	r.serves(t, nodeA, nodeB)
}

// settings are the values of a commit, with those that all have.
func settings(values []string) string {
	return strings.Join(append([]string{strings.TrimPrefix(baseValues, "--set="), "image.tag=" + current, "minReadySeconds=0"}, values...), ",")
}

func (r *release) render(t *testing.T, values ...string) []byte {
	t.Helper()
	manifests, err := r.helm(t, "template", r.charts[current], "--include-crds", "--set="+settings(values))
	must(t, err)
	return []byte(manifests)
}
