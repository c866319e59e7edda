// Package policies tests the chart's admission policies against a real API server, by requests
// that they must refuse and requests that they must allow. It needs no root.
package policies

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"apportion.dev/apportion/e2e/chart"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

const (
	driver   = "gpu.apportion.dev"
	chartDir = "../../../deployments/helm/apportion"
)

// before136 lets the plugin write all of a claim's status, as an API server before 1.36 does.
// Only the policy is then left to refuse.
const before136 = `
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: before-1.36}
rules: [{apiGroups: [resource.k8s.io], resources: [resourceclaims/binding, resourceclaims/driver], verbs: ["*"]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: before-1.36}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: before-1.36}
subjects: [{kind: ServiceAccount, name: apportion-kubelet-plugin, namespace: apportion-system}]
---
apiVersion: v1
kind: Namespace
metadata: {name: apportion-system}
`

var dryRun = []string{metav1.DryRunAll}

func TestPolicies(t *testing.T) {
	dir, err := os.MkdirTemp("/tmp", "policies")
	must(t, err)
	central := shell.StartCentral(t, dir)
	manifests, err := chart.Render(chartDir, chart.Release{Name: cluster.DriverRelease, Namespace: cluster.DriverNamespace}, nil)
	must(t, err)
	_, err = central.RunKubectl(t.Context(), append([]byte(before136+"---"+podsAndNodes), manifests...), "apply", "--server-side", "--filename=-")
	must(t, err)

	admin, err := kubernetes.NewForConfig(central.Config)
	must(t, err)
	as := func(account string) kubernetes.Interface {
		config := rest.CopyConfig(central.Config)
		config.Impersonate = rest.ImpersonationConfig{
			UserName: "system:serviceaccount:apportion-system:" + account,
			Extra:    map[string][]string{"authentication.kubernetes.io/node-name": {"node-a"}},
		}
		client, err := kubernetes.NewForConfig(config)
		must(t, err)
		return client
	}
	t.Run("webhook", func(t *testing.T) { testWebhook(t, as("apportion-webhook")) })
	t.Run("claims", func(t *testing.T) { testClaims(t, admin, as("apportion-kubelet-plugin")) })
	t.Run("slices", func(t *testing.T) { testSlices(t, as("apportion-kubelet-plugin")) })
	for name, withFleet := range map[string]bool{"preemption-alone": false, "preemption-with-fleet": true} {
		t.Run(name, func(t *testing.T) {
			installPreemption(t, central, name, withFleet)
			testPreemption(t, as(name+"-operator"), withFleet)
		})
	}
}

var must = shell.Must

// expect wants a request to be refused with a text, or to be allowed if that is empty. It waits
// for a refusal, because a policy takes effect a moment after it is created; so the first
// request of each policy must be one that it refuses.
func expect(t *testing.T, what, refusal string, request func(context.Context) error) {
	t.Helper()
	if refusal == "" {
		if err := request(t.Context()); err != nil {
			t.Errorf("%s: %v", what, err)
		}
		return
	}
	var answer error
	must(t, cluster.Eventually(t.Context(), what+" is refused", func(ctx context.Context) (bool, error) {
		answer = request(ctx)
		return answer != nil, nil
	}))
	if !strings.Contains(answer.Error(), refusal) {
		t.Errorf("%s: %v, want a refusal with %q", what, answer, refusal)
	}
}

func testWebhook(t *testing.T, webhook kubernetes.Interface) {
	const refusal = "the webhook may change only caBundle"
	change := func(fields string) string {
		return `{"webhooks": [{"name": "resourceclaims.gpu.apportion.dev", ` + fields + `}]}`
	}
	for _, test := range []struct{ name, patch, refusal string }{
		{"rules", change(`"rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"], "operations": ["CREATE"]}]`), refusal},
		{"caBundle", change(`"clientConfig": {"caBundle": "Y2E="}`), ""},
		{"a URL", change(`"clientConfig": {"service": null, "url": "https://127.0.0.1/"}`), refusal},
		{"another Service", change(`"clientConfig": {"caBundle": "Y2E=", "service": {"name": "other"}}`), refusal},
		{"the failure policy", change(`"failurePolicy": "Fail"`), refusal},
		{"no conditions", change(`"matchConditions": null`), refusal},
		{"a webhook less", change(`"$patch": "delete"`), refusal},
		{"a webhook more", `{"webhooks": [{"name": "more.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"], "clientConfig": {"url": "https://127.0.0.1/"}}]}`, refusal},
		{"a finalizer", `{"metadata": {"finalizers": ["example.com/stay"]}}`, refusal},
	} {
		expect(t, test.name, test.refusal, func(ctx context.Context) error {
			_, err := webhook.AdmissionregistrationV1().ValidatingWebhookConfigurations().Patch(ctx, "apportion-webhook",
				types.StrategicMergePatchType, []byte(test.patch), metav1.PatchOptions{DryRun: dryRun})
			return err
		})
	}
}

// allocate creates a claim, named after a node, with a GPU and another driver's device of that
// node. The other driver has written its status.
func allocate(t *testing.T, admin kubernetes.Interface, node string) {
	t.Helper()
	claims := admin.ResourceV1().ResourceClaims(metav1.NamespaceDefault)
	claim, err := claims.Create(t.Context(), &resourceapi.ResourceClaim{
		Name: node,
		Spec: resourceapi.ResourceClaimSpec{Devices: resourceapi.DeviceClaim{Requests: []resourceapi.DeviceRequest{
			{Name: "all", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "any", Count: 2}},
		}}},
	}, metav1.CreateOptions{})
	must(t, err)
	claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{
		{Request: "all", Driver: driver, Pool: node, Device: "gpu-0"},
		{Request: "all", Driver: "nic.example.com", Pool: node, Device: "nic-0"},
	}}}
	claim.Status.Devices = []resourceapi.AllocatedDeviceStatus{{Driver: "nic.example.com", Pool: node, Device: "nic-0"}}
	_, err = claims.UpdateStatus(t.Context(), claim, metav1.UpdateOptions{})
	must(t, err)
}

func testClaims(t *testing.T, admin, plugin kubernetes.Interface) {
	allocate(t, admin, "node-a")
	allocate(t, admin, "node-b")
	device := func(driver, pool, name string) string {
		return fmt.Sprintf(`{"devices": [{"driver": %q, "pool": %q, "device": %q, "data": {"uuid": "a"}}]}`, driver, pool, name)
	}
	const apply, merge = types.ApplyYAMLPatchType, types.MergePatchType
	for _, test := range []struct {
		name, claim     string
		how             types.PatchType
		status, refusal string
	}{
		{"another node's GPU", "node-b", apply, device(driver, "node-b", "gpu-0"), "a claim that has none of its devices"},
		{"its own GPU", "node-a", apply, device(driver, "node-a", "gpu-0"), ""},
		{"another driver's device", "node-a", apply, device("nic.example.com", "node-a", "nic-0"), "its own devices only"},
		{"removing another driver's device", "node-a", merge, device(driver, "node-a", "gpu-0"), "its own devices only"},
		{"a reservation", "node-a", merge, `{"reservedFor": [{"resource": "pods", "name": "a", "uid": "1"}]}`, "may change only devices"},
		{"deallocation", "node-a", merge, `{"allocation": null, "devices": null}`, "may change only devices"},
	} {
		expect(t, test.name, test.refusal, func(ctx context.Context) error {
			options := metav1.PatchOptions{DryRun: dryRun, FieldManager: driver}
			if test.how == apply {
				options.Force = new(true)
			}
			patch := `{"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "status": ` + test.status + "}"
			_, err := plugin.ResourceV1().ResourceClaims(metav1.NamespaceDefault).Patch(ctx, test.claim, test.how, []byte(patch), options, "status")
			return err
		})
	}
}

func testSlices(t *testing.T, plugin kubernetes.Interface) {
	for _, test := range []struct{ pool, refusal string }{
		{"node-b", `of node "node-a" may not be in pool "node-b"`},
		{"node-a", ""},
	} {
		expect(t, "a slice in pool "+test.pool, test.refusal, func(ctx context.Context) error {
			_, err := plugin.ResourceV1().ResourceSlices().Create(ctx, &resourceapi.ResourceSlice{
				Name: "slice",
				Spec: resourceapi.ResourceSliceSpec{Driver: driver, NodeName: new("node-a"), Pool: resourceapi.ResourcePool{Name: test.pool, ResourceSliceCount: 1}},
			}, metav1.CreateOptions{DryRun: dryRun})
			return err
		})
	}
}
