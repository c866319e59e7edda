package policies

import (
	"context"
	"fmt"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/e2e/chart"
	"apportion.dev/apportion/e2e/cluster"
)

const podsAndNodes = `
apiVersion: v1
kind: ServiceAccount
metadata: {name: default, namespace: default}
---
apiVersion: v1
kind: Pod
metadata: {name: waiting, namespace: default}
spec: {containers: [{name: c, image: none}]}
---
apiVersion: v1
kind: Pod
metadata: {name: bound, namespace: default}
spec: {nodeName: reserved, containers: [{name: c, image: none}]}
---
apiVersion: v1
kind: Node
metadata: {name: reserved, annotations: {theirs: a, apportion.dev/preemption: "{}"}}
spec: {taints: [{key: apportion.dev/preempting, value: "1", effect: NoSchedule}, {key: theirs, effect: NoSchedule}]}
---
apiVersion: v1
kind: Node
metadata: {name: bare}
`

// installPreemption installs a release whose operator has the account NAME-operator.
func installPreemption(t *testing.T, central *cluster.Central, name string, withFleet bool) {
	t.Helper()
	manifests, err := chart.Render(chartDir, chart.Release{Name: name, Namespace: cluster.DriverNamespace}, map[string]any{
		"fullnameOverride": name, "preemption": map[string]any{"enabled": true}, "operator": map[string]any{"enabled": withFleet},
	})
	must(t, err)
	crds, err := chart.CRDs(chartDir)
	must(t, err)
	for _, step := range []struct {
		input     []byte
		arguments []string
	}{
		{crds, []string{"apply", "--server-side", "--filename=-"}},
		{nil, []string{"wait", "--for=condition=Established", "crd", "--all"}},
		{manifests, []string{"apply", "--server-side", "--filename=-", "--selector=app.kubernetes.io/component in (operator,preemption)"}},
	} {
		_, err := central.RunKubectl(t.Context(), step.input, step.arguments...)
		must(t, err)
	}
}

func testPreemption(t *testing.T, operator kubernetes.Interface, withFleet bool) {
	const onlyToleration, onlyTaint = "may only add the toleration of a reservation", "may change no taint but"
	onlyReservation := "may change only the taint and the annotations of a reservation"
	if withFleet {
		onlyReservation = ""
	}
	add := func(path, value string) string {
		return fmt.Sprintf(`[{"op": "add", "path": %q, "value": %s}]`, path, value)
	}
	remove := func(path string) string { return fmt.Sprintf(`[{"op": "remove", "path": %q}]`, path) }
	const key = `"key": "apportion.dev/preempting"`
	own := add("/spec/tolerations/-", `{`+key+`, "operator": "Equal", "value": "1", "effect": "NoSchedule"}`)
	for _, test := range []struct{ resource, name, patch, refusal string }{
		{"pods", "waiting", add("/spec/containers/0/image", `"other"`), onlyToleration},
		{"pods", "waiting", own, ""},
		{"pods", "bound", own, onlyToleration},
		{"pods", "waiting", add("/spec/tolerations/-", `{"operator": "Exists"}`), onlyToleration},
		{"pods", "waiting", add("/spec/tolerations/-", `{`+key+`, "operator": "Exists"}`), onlyToleration},
		{"pods", "waiting", add("/spec/activeDeadlineSeconds", "1"), onlyToleration},
		{"pods", "waiting", add("/metadata/labels", `{"a": "b"}`), onlyToleration},
		{"pods", "waiting", add("/metadata/finalizers", `["example.com/stay"]`), onlyToleration},
		{"nodes", "bare", add("/spec/taints", `[{`+key+`, "value": "1", "effect": "NoSchedule"}]`), ""},
		{"nodes", "bare", add("/metadata/annotations", `{"apportion.dev/preemption": "{}", "apportion.dev/hold-gpus": "{}", "karpenter.sh/do-not-disrupt": "true"}`), ""},
		{"nodes", "reserved", remove("/spec/taints/0"), ""},
		{"nodes", "reserved", remove("/metadata/annotations/apportion.dev~1preemption"), ""},
		{"nodes", "reserved", remove("/spec/taints/1"), onlyTaint},
		{"nodes", "reserved", add("/spec/taints/-", `{`+key+`, "effect": "NoExecute"}`), onlyTaint},
		{"nodes", "reserved", add("/spec/taints/-", `{"key": "other", "effect": "NoSchedule"}`), onlyTaint},
		{"nodes", "reserved", add("/spec/unschedulable", "true"), onlyReservation},
		{"nodes", "reserved", add("/metadata/labels", `{"a": "b"}`), onlyReservation},
		{"nodes", "reserved", remove("/metadata/annotations/theirs"), onlyReservation},
	} {
		expect(t, test.name+" "+test.patch, test.refusal, func(ctx context.Context) error {
			return operator.CoreV1().RESTClient().Patch(types.JSONPatchType).NamespaceIfScoped(metav1.NamespaceDefault, test.resource == "pods").
				Resource(test.resource).Name(test.name).Param("dryRun", metav1.DryRunAll).Body([]byte(test.patch)).Do(ctx).Error()
		})
	}
	for name, refusal := range map[string]string{"apportion-operator": "", "apportion-provisioner": "only its own Lease"} {
		expect(t, "the Lease "+name, refusal, func(ctx context.Context) error {
			lease := &coordinationv1.Lease{Name: name}
			_, err := operator.CoordinationV1().Leases(cluster.DriverNamespace).Create(ctx, lease, metav1.CreateOptions{DryRun: dryRun})
			return err
		})
	}
}
