package chart

import (
	"regexp"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
)

func TestTheGuidesFlowSchemaIsForTheKubeletPlugin(t *testing.T) {
	block := regexp.MustCompile("(?s)```yaml\n# flowschema.yaml\n(.*?)```").FindStringSubmatch(readText(t, "../../docs/guides/large-clusters.md"))
	if block == nil {
		t.Fatal("the guide has no flowschema.yaml")
	}
	got := only[*flowcontrolv1.FlowSchema](t, decode(t, []byte(block[1]))).Spec.Rules[0].Subjects[0].ServiceAccount

	asInTheManual := Release{Name: "apportion", Namespace: "apportion-system"}
	plugin := only[*appsv1.DaemonSet](t, component(t, decode(t, mustRender(t, asInTheManual, "")), "kubelet-plugin"))
	if got.Namespace != plugin.Namespace || got.Name != plugin.Spec.Template.Spec.ServiceAccountName {
		t.Errorf("the guide names %+v, and the chart %s/%s", got, plugin.Namespace, plugin.Spec.Template.Spec.ServiceAccountName)
	}
}
