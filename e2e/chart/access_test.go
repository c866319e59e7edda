package chart

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	rbacv1 "k8s.io/api/rbac/v1"
)

var sendsToken = map[string]any{"credentials": map[string]any{"name": "apportion-metrics-token", "key": "token"}}

func TestMonitorsSendTheTokenWhereItIsNeeded(t *testing.T) {
	for _, test := range []struct {
		exporter, metrics    string
		ofExporter, ofPlugin bool
	}{
		{"", "", true, true},
		{"webConfigSecret: web", "", false, true},
		{"", "namesWithoutToken: true", false, false},
	} {
		objects := decode(t, mustRender(t, release, "{exporter: {serviceMonitor: {enabled: true}, "+test.exporter+"}, metrics: {podMonitor: {enabled: true}, "+test.metrics+"}}"))
		sent := map[string]map[string]any{
			"apportion-exporter":       only[*serviceMonitor](t, objects).Spec.Endpoints[0].Authorization,
			"apportion-kubelet-plugin": only[*podMonitor](t, objects).Spec.Endpoints[0].Authorization,
		}
		want := map[string]bool{"apportion-exporter": test.ofExporter, "apportion-kubelet-plugin": test.ofPlugin}
		for _, set := range every[*appsv1.DaemonSet](objects) {
			needs := strings.Contains(strings.Join(set.Spec.Template.Spec.Containers[0].Args, " "), "--metrics-token-file")
			if needs != want[set.Name] || reflect.DeepEqual(sent[set.Name], sendsToken) != needs {
				t.Errorf("%+v: %s needs the token: %t, and is sent %v", test, set.Name, needs, sent[set.Name])
			}
		}
	}
}

// The lifecycle tests cover what the chart finds on a cluster.
func TestThePluginReadsAllPodsWhereTheChartCannotLook(t *testing.T) {
	for value, want := range map[string]bool{"auto": true, "always": true, "never": false} {
		lists := slices.ContainsFunc(ofPlugin[*rbacv1.ClusterRole](t, "pluginReadsAllPods: "+value).Rules, func(rule rbacv1.PolicyRule) bool {
			return slices.Contains(rule.Resources, "pods") && slices.Contains(rule.Verbs, "list")
		})
		if lists != want {
			t.Errorf("with %s, the plugin may list pods: %t", value, lists)
		}
	}
}
