package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
)

// simulated runs simulate on a text and more arguments, and returns all that it says.
func simulated(t *testing.T, manifests string, args ...string) (int, string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "in.yaml")
	if err := os.WriteFile(file, []byte("---\n"+manifests), 0o600); err != nil {
		t.Fatal(err)
	}
	code, stdout, stderr := call(t, append([]string{"simulate", "-f", file}, args...)...)
	return code, strings.Join(strings.Fields(stdout+" "+stderr), " ")
}

func podWithLimits(limits string) string {
	return "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: x, resources: {limits: {" + limits + "}}}]}}\n"
}

func TestAPartitionInLimitsGoesByItsNominalSize(t *testing.T) {
	for _, test := range []struct{ product, only, size, want string }{
		{"h100-sxm5-80gb", "*", "20Gi", "1g-20gb"},
		{"h100-sxm5-80gb", "*", "21Gi", "3g-40gb"},
		{"h100-sxm5-80gb", "*", "1Gi", "1g-10gb"},
		{"h100-sxm5-80gb", "*", "80Gi", "7g-80gb"},
		{"h100-sxm5-80gb", "3g.40gb", "20Gi", ""},
		{"h200-sxm5-141gb", "*", "20Gi", "1g-35gb"},
		{"a100-sxm4-40gb", "1g.10gb", "1Gi", ""},
	} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 1, Product: test.product, MIGMode: true, Policy: devicemodel.Policy{Profiles: []string{test.only}}})
		code, said := simulated(t, podWithLimits("apportion.dev/partition-memory: "+test.size), "-f", savedAsFile(t, c), "--instance-types=g6.xlarge", "-o", "json")
		if (code == 3) != (test.want == "") || !strings.Contains(said, test.want) {
			t.Errorf("%+v: status %d: %s", test, code, said)
		}
	}
}

func TestSimulateAdmitsAsTheWebhookDoes(t *testing.T) {
	const slip = `---
{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: slip}, spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev, capacity: {requests: {%s}}}}]}}}}`
	share := podWithLimits("apportion.dev/gpu-memory: 20Gi")
	for _, test := range []struct {
		manifests, flags string
		code             int
		want             string
	}{
		{share, "", 0, "memory 2554Mi"}, // An L4 has 23034Mi.
		{share, "--sharing-replicas=2", 3, ""},
		{share, "--no-shares", 2, "shares no GPU by memory"},
		{podWithLimits("nvidia.com/gpumem: 20480"), "--translate=hami", 0, "memory 2554Mi"},
		{podWithLimits("apportion.dev/gpu-memory: 8000"), "", 2, "pod default/p: spec.containers[0].resources.limits[apportion.dev/gpu-memory]"},
		{share + fmt.Sprintf(slip, `memory: "8000"`), "", 0, "8000 bytes of memory"},
		{share + fmt.Sprintf(slip, `computePercent: "25"`), "", 0, "computePercent without memory"},
	} {
		code, said := simulated(t, test.manifests, strings.Fields("--instance-types=g6.xlarge "+test.flags)...)
		if code != test.code || !strings.Contains(said, test.want) {
			t.Errorf("%+v: status %d: %s", test, code, said)
		}
	}
}
