package allowclaims

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/yaml"
)

func parse[T any](t *testing.T, text string) T {
	t.Helper()
	var value T
	if err := yaml.UnmarshalStrict([]byte(text), &value); err != nil {
		t.Fatal(err)
	}
	return value
}

func ruleWith(t *testing.T, choice string) Rule {
	return RuleOf("", parse[[]*resourceapi.DeviceClass](t, `
- {metadata: {name: nic.example.com}, spec: {selectors: [{cel: {expression: 'device.driver == "nic.example.com"'}}]}}
- {metadata: {name: any-card}, spec: {selectors: [{cel: {expression: 'device.driver == "gpu.apportion.dev"'}}]}}
- {metadata: {name: gpu.apportion.dev, annotations: {apportion.dev/claim-namespaces: "`+choice+`", apportion.dev/release-namespace: ours}}}`))
}

func TestWhichNamespacesAreAllowed(t *testing.T) {
	for _, test := range []struct {
		choice, namespace, label string
		want                     bool
	}{
		{"", "team", "", true},
		{"all", "team", "false", true},
		{"labeled", "team", "", false},
		{"labeled", "team", "false", false},
		{"labeled", "team", "True", false},
		{"labeled", "team", "true", true},
		{"labeled", "ours", "", true},
	} {
		if got := ruleWith(t, test.choice).Allows(test.namespace, map[string]string{"apportion.dev/allow-claims": test.label}); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestAnotherDriversChoiceDoesNotCount(t *testing.T) {
	classes := ruleWith(t, "labeled").Classes
	for driver, want := range map[string]Choice{"gpu.apportion.dev": "labeled", "gpu.nvidia.com": ""} {
		if got := RuleOf(driver, classes); got.Choice != want || got.Driver != driver {
			t.Errorf("%s: got %q of %s", driver, got.Choice, got.Driver)
		}
	}
}

func TestWhichPodsAreCovered(t *testing.T) {
	limits := func(entry string) string { return "initContainers: [{resources: {limits: {" + entry + "}}}]" }
	requests := func(entry string) string { return "containers: [{resources: {requests: {" + entry + "}}}]" }
	for spec, want := range map[string]bool{
		limits("nvidia.com/gpu: 1, nvidia.com/mig-1g.10gb: 1"):                         false,
		limits("deviceclass.resource.kubernetes.io/gpu.apportion.dev: 1"):              true,
		limits("deviceclass.resource.kubernetes.io/gpu.apportion.dev: 0"):              false,
		limits("deviceclass.resource.kubernetes.io/any-card: 1"):                       true,
		limits("deviceclass.resource.kubernetes.io/nic.example.com: 1"):                false,
		requests("deviceclass.resource.kubernetes.io/gpu.apportion.dev: 1"):            true,
		requests("deviceclass.resource.kubernetes.io/nic.example.com: 1"):              false,
		"resourceClaims: [{resourceClaimTemplateName: a.limits.gpu.apportion.dev}]":    true,
		"resourceClaims: [{resourceClaimTemplateName: nic}, {resourceClaimName: nic}]": false,
	} {
		if got := ruleWith(t, "labeled").CoversPod(parse[*corev1.PodSpec](t, spec)); got != want {
			t.Errorf("%s: got %t", spec, got)
		}
	}
}

func TestWhichClaimsAreCovered(t *testing.T) {
	const ofScheduler = `resource.kubernetes.io/extended-resource-claim: "true"`
	for _, test := range []struct {
		annotation, request, result string
		want                        bool
	}{
		{request: "exactly: {deviceClassName: gpu.apportion.dev}", want: true},
		{request: "exactly: {deviceClassName: mig.apportion.dev}", want: true},
		{request: "exactly: {deviceClassName: any-card}", want: true},
		{request: "firstAvailable: [{deviceClassName: nic.example.com}, {deviceClassName: share.gpu.apportion.dev}]", want: true},
		{request: "exactly: {deviceClassName: nic.example.com}", result: "request: r, driver: nic.example.com"},
		{request: "exactly: {deviceClassName: channel.apportion.dev}"},
		{request: "exactly: {deviceClassName: gpu.apportion.dev, adminAccess: true}", result: "request: r, driver: gpu.apportion.dev, adminAccess: true"},
		{request: "firstAvailable: [{name: a, deviceClassName: anything}]", result: "request: r/a, driver: gpu.apportion.dev", want: true},
		{annotation: ofScheduler, request: "exactly: {deviceClassName: mig-1g.10gb.gpu.apportion.dev}", result: "request: r, driver: gpu.apportion.dev"},
		{annotation: ofScheduler, request: "exactly: {deviceClassName: any-card}", want: true},
	} {
		claim := parse[*resourceapi.ResourceClaim](t, "{metadata: {annotations: {"+test.annotation+"}}, spec: {devices: {requests: [{name: r, "+test.request+"}]}}}")
		if test.result != "" {
			claim.Status = parse[resourceapi.ResourceClaimStatus](t, "allocation: {devices: {results: [{"+test.result+"}]}}")
		}

		rule := ruleWith(t, "labeled")
		if got := rule.CoversClaim(claim); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
		if test.annotation == "" && test.result == "" && rule.CoversDevices(claim.Spec.Devices) != test.want {
			t.Errorf("%+v: its template gets another answer", test)
		}
	}
}

func TestTheCommandNamesEachNamespaceOnce(t *testing.T) {
	if got := Command([]string{"b", "a", "b"}); got != "kubectl label --overwrite namespace a b apportion.dev/allow-claims=true" {
		t.Error(got)
	}
}
