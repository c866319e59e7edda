package lifecycle

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
)

// refusedPods has a LimitRange refuse the plugin's memory limit in two kinds of update, and on a new node.
func (r *release) refusedPods(t *testing.T) {
	const daemonSet = "daemonset/apportion-kubelet-plugin"
	const refusal = `apportion-kubelet-plugin cannot create its pods, so 2 of 2 nodes .*maximum memory usage per Container is 1Gi.*burstable: never.*run kubectl (.*)`
	awaitDoctor := func(wantStatus int, pattern string) (match []string) {
		t.Helper()
		eventually(t, "doctor prints "+pattern, func(context.Context) (bool, error) {
			report, status := r.doctor(t)
			match = regexp.MustCompile(pattern).FindStringSubmatch(report)
			return status == wantStatus && match != nil, fmt.Errorf("it exits with %d, and prints %s", status, report)
		})
		t.Log(match[0])
		return match
	}
	upgrade := func(values ...string) {
		t.Helper()
		_, err := r.upgrade(t, current, append(values, "burstable=always", "minReadySeconds=0")...)
		must(t, err)
	}

	must(t, r.cluster.Apply(t.Context(), fmt.Appendf(nil, `{apiVersion: v1, kind: LimitRange, metadata: {name: house-rules, namespace: %s},
		spec: {limits: [{type: Container, max: {memory: 1Gi}, defaultRequest: {memory: 32Mi}}]}}`, namespace)))
	eventually(t, "the LimitRange applies", func(ctx context.Context) (bool, error) {
		output, err := r.cluster.RunKubectl(ctx, nil, "run", "probe", "--namespace", namespace, "--image", cluster.BusyboxImage, "--dry-run=server", "--output=jsonpath={..limits.memory}")
		return string(output) == "1Gi", err
	})

	t.Log("an update creates no pod")
	upgrade()
	awaitDoctor(3, refusal)

	t.Log("an update has deleted the old pod")
	upgrade("seamlessUpdates=false")
	r.awaitOutput(t, "1", "get", daemonSet, "--namespace", namespace, "--output=jsonpath={.status.currentNumberScheduled}")
	awaitDoctor(3, "(?s:it has no pod on the node.*)"+refusal)

	t.Log("no node has a pod or a GPUNode, like a new node")
	r.kubectl(t, "delete", "pods", "--namespace", namespace, "--selector=app.kubernetes.io/component=kubelet-plugin")
	r.kubectl(t, "delete", "gpunodes", "--all")
	retry := awaitDoctor(3, refusal)[1]

	t.Log("the rule is removed, but its Events remain")
	r.kubectl(t, "delete", "limitrange", "house-rules", "--namespace", namespace)
	r.kubectl(t, strings.Fields(retry)...)
	r.awaitPlugins(t, current)
	awaitDoctor(0, nodeB)
}
