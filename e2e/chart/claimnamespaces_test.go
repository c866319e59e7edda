package chart

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	resourcev1 "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/protocol/allowclaims"
)

func TestTheChartNeedsAChoiceOfNamespaces(t *testing.T) {
	for _, values := range []string{`claimNamespaces: ""`, "claimNamespaces: null"} {
		_, err := Render(chartDir, release, parseValues(t, values))
		if err == nil {
			t.Fatalf("%s is accepted", values)
		}

		_, refusal, _ := strings.Cut(err.Error(), "set the value claimNamespaces")
		if sentences := strings.Split(refusal, ". "); len(sentences) != 3 || !strings.HasPrefix(sentences[1], "With all") || !strings.HasPrefix(sentences[2], "With labeled") {
			t.Errorf("%s: %v", values, err)
		}
	}
}

// suite/requests runs the policies themselves.
func TestTheProgramsFindTheChoiceAlsoWithoutTheWebhook(t *testing.T) {
	for choice, policies := range map[allowclaims.Choice]int{"all": 0, "labeled": 2} {
		objects := decode(t, mustRender(t, release, "{webhook: {enabled: false}, driverName: gpu.nvidia.com, claimNamespaces: "+string(choice)+"}"))
		rule := allowclaims.RuleOf("", every[*resourcev1.DeviceClass](objects))
		if rule.Choice != choice || rule.Driver != "gpu.nvidia.com" || rule.OwnNamespace != release.Namespace {
			t.Errorf("%s: got %q of %s in %s", choice, rule.Choice, rule.Driver, rule.OwnNamespace)
		}

		bound := 0
		for _, binding := range every[*admissionv1.ValidatingAdmissionPolicyBinding](objects) {
			if strings.HasPrefix(binding.Spec.PolicyName, "apportion-allowed-") {
				bound++
			}
		}
		if bound != policies {
			t.Errorf("%s: %d policies are bound", choice, bound)
		}
	}
}

func TestCountsAreConvertedOnlyInAllowedNamespaces(t *testing.T) {
	const allow, translate = "apportion.dev/allow-claims", "apportion.dev/translate-counts"
	for values, want := range map[string]map[string]string{
		"{claimNamespaces: all, requests: {counts: all}}":         nil,
		"{claimNamespaces: all, requests: {counts: labeled}}":     {translate: "true"},
		"{claimNamespaces: labeled, requests: {counts: all}}":     {allow: "true"},
		"{claimNamespaces: labeled, requests: {counts: labeled}}": {allow: "true", translate: "true"},
	} {
		webhook := only[*admissionv1.MutatingWebhookConfiguration](t, decode(t, mustRender(t, release, values))).Webhooks[0]
		var got map[string]string
		if webhook.NamespaceSelector != nil {
			got = webhook.NamespaceSelector.MatchLabels
		}
		if diff := cmp.Diff(want, got); diff != "" || webhook.Name != "translate-counts.gpu.apportion.dev" {
			t.Errorf("%s, %s (-want +got):\n%s", values, webhook.Name, diff)
		}
	}
}
