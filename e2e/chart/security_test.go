package chart

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"sigs.k8s.io/yaml"
)

func TestTheNetworkPolicyOfSecurityFitsTheWebhook(t *testing.T) {
	var policy networkingv1.NetworkPolicy
	if err := yaml.UnmarshalStrict([]byte(yamlBlock.FindStringSubmatch(readText(t, "../../SECURITY.md"))[1]), &policy); err != nil {
		t.Fatal(err)
	}

	webhook := only[*appsv1.Deployment](t, component(t, decode(t, mustRender(t, release, "")), "webhook"))
	if diff := cmp.Diff(*webhook.Spec.Selector, policy.Spec.PodSelector); diff != "" || policy.Namespace != webhook.Namespace {
		t.Errorf("the policy in namespace %s does not select the webhook:\n%s", policy.Namespace, diff)
	}

	// Only the port of reviews is closed to everybody but the API server.
	want := map[int32]bool{}
	for _, port := range webhook.Spec.Template.Spec.Containers[0].Ports {
		want[port.ContainerPort] = port.Name == "https"
	}
	got := map[int32]bool{}
	for _, rule := range policy.Spec.Ingress {
		for _, port := range rule.Ports {
			got[port.Port.IntVal] = len(rule.From) > 0
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("whether each port is restricted (-want +got):\n%s", diff)
	}
}
