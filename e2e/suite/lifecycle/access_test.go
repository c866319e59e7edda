package lifecycle

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
)

const pluginAccount = "system:serviceaccount:" + namespace + ":apportion-kubelet-plugin"

// readsAllPods asks whether the plugin's account may do so.
func (r *release) readsAllPods(t *testing.T) bool {
	t.Helper()
	answer, _ := r.cluster.RunKubectl(t.Context(), nil, "auth", "can-i", "list", "pods", "--all-namespaces", "--as="+pluginAccount)
	return strings.TrimSpace(string(answer)) == "yes"
}

func (r *release) token(t *testing.T) string {
	t.Helper()
	token, err := r.cluster.MetricsToken(t.Context())
	must(t, err)
	return token
}

func (r *release) exporterOf(t *testing.T, node string) string {
	t.Helper()
	return r.kubectl(t, "get", "pods", "-n", namespace, "-l", "app.kubernetes.io/component=exporter", "--field-selector=spec.nodeName="+node, "-o", "jsonpath={.items[*].metadata.name}")
}

func (r *release) awaitDoctor(t *testing.T, text string, want bool) {
	t.Helper()
	eventually(t, fmt.Sprintf("whether doctor says %q is %t", text, want), func(context.Context) (bool, error) {
		report, _ := r.doctor(t)
		return strings.Contains(report, text) == want, fmt.Errorf("it says %s", report)
	})
}

func (r *release) awaitNames(t *testing.T) {
	t.Helper()
	eventually(t, "a scrape with the token names the holder", func(ctx context.Context) (bool, error) {
		text, err := r.cluster.Scrape(ctx, r.exporterOf(t, nodeA), "9400")
		return strings.Contains(text, `pod="holder-a"`), err
	})
}

func TestWhoMayReadWhat(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	r := newRelease(t)
	const canGo = "Each node can read the pods of all others"

	r.step(t, "a new installation without the webhook", func(t *testing.T) {
		t.Helper()
		r.deploy(t, current, "webhook.enabled=false")
		r.hold(t)
		r.awaitNames(t)
		if r.readsAllPods(t) {
			t.Error("the plugin may read all pods")
		}

		token := r.token(t)
		other := r.kubectl(t, "patch", "secret", "apportion-metrics-token", "-n", namespace, "--dry-run=server", "-o", "json", `--patch={"stringData": {"token": "a"}}`)
		if _, err := r.cluster.RunKubectl(t.Context(), []byte(other), "replace", "--as="+pluginAccount, "-f", "-"); err == nil || !strings.Contains(err.Error(), "its first token") {
			t.Errorf("a plugin that replaces the token gets %v", err)
		}
		r.deploy(t, current, "podLabels.a=b")
		if r.token(t) != token {
			t.Error("an upgrade has changed the token")
		}
	})

	r.step(t, "names need the token", func(t *testing.T) {
		t.Helper()
		r.awaitNames(t)
		metrics := "/api/v1/namespaces/" + namespace + "/pods/" + r.exporterOf(t, nodeA) + ":9400/proxy/metrics"
		r.kubectl(t, "get", "--raw", metrics+"?anonymous=true")
		r.awaitDoctor(t, "ScrapedWithoutToken", false)
		if text := r.kubectl(t, "get", "--raw", metrics); strings.Contains(text, "holder-a") || strings.Contains(text, `"default"`) || !strings.Contains(text, "DCGM_FI_DEV_GPU_TEMP{") {
			t.Errorf("a scrape without the token gets %s", text)
		}
		r.awaitDoctor(t, "ScrapedWithoutToken", true)
	})

	r.step(t, "old plugins keep their pods", func(t *testing.T) {
		t.Helper()
		narrow := r.deploy(t, current)
		r.loadPrevious(t, previousRelease)
		r.deploy(t, previousRelease)
		if output, err := r.helm(t, "rollback", narrow); err == nil || !strings.Contains(output, "would lose the right to read their pods") {
			t.Errorf("a rollback to a revision without that right says %s", output)
		}
		_, err := r.helm(t, "rollback")
		must(t, err)

		r.deploy(t, current)
		plugins := r.awaitPlugins(t, current)
		r.awaitDoctor(t, canGo, true)
		if !r.readsAllPods(t) {
			t.Error("the upgrade has taken the old plugins' pods away")
		}

		r.deploy(t, current)
		r.awaitDoctor(t, canGo, false)
		r.unchanged(t, plugins)
		r.serves(t, nodeA, nodeB)
		if r.readsAllPods(t) {
			t.Error("the second upgrade has kept the right")
		}
	})

	r.step(t, "a plugin that is refused both ways", func(t *testing.T) {
		t.Helper()
		before := r.awaitPlugins(t, current)
		r.kubectl(t, "patch", "clusterrole", "apportion-kubelet-plugin", "--type=json", `--patch=[{"op": "remove", "path": "/rules/0"}]`)
		r.kubectl(t, "rollout", "restart", "daemonset/apportion-kubelet-plugin", "-n", namespace)
		must(t, cluster.Within(t.Context(), 2*cluster.Patience, "doctor leads to a log that names the value", func(context.Context) (bool, error) {
			report, _ := r.doctor(t)
			pod := regexp.MustCompile(`apportion-kubelet-plugin-\w+`).FindString(report)
			return pod != "" && strings.Contains(r.kubectl(t, "logs", "-n", namespace, pod), "pluginReadsAllPods to always"), fmt.Errorf("it says %s", report)
		}))
		r.survivors(t, before, nodeA, nodeB)
		// Helm does not overwrite rules that somebody else has changed.
		r.kubectl(t, "delete", "clusterrole", "apportion-kubelet-plugin")
		r.deploy(t, current, "pluginReadsAllPods=always")
		r.serves(t, nodeA, nodeB)
	})
}
