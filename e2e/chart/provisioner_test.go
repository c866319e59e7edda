package chart

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
)

func provisionerObjects(t *testing.T, r Release, values string) []runtime.Object {
	t.Helper()
	return component(t, decode(t, mustRender(t, r, "provisioner: {enabled: true, "+values+"}")), "provisioner")
}

func TestTheProvisionersAlertsAreOfMetricsThatExistAndInTheManual(t *testing.T) {
	manual, err := os.ReadFile("../../docs/reference/provisioner.md")
	if err != nil {
		t.Fatal(err)
	}
	known, want := knownMetrics(t), readRuleFile(t, "provisioner.yaml")
	for i, rule := range want.Groups[0].Rules {
		checkQuery(t, rule.Alert, rule.Expr, known)
		if !strings.Contains(string(manual), "| `"+rule.Alert+"` |") || rule.Labels["severity"] == "" || !strings.HasSuffix(rule.Annotations["description"], ".") {
			t.Errorf("%s lacks its row in the manual, its severity or its description", rule.Alert)
		}
		want.Groups[0].Rules[i].Expr = strings.ReplaceAll(rule.Expr, `"apportion-provisioner"`, `"prod-apportion-provisioner"`)
	}
	objects := provisionerObjects(t, Release{Name: "prod", Namespace: "gpus"}, "prometheusRule: {enabled: true}, serviceMonitor: {enabled: true, labels: {release: prometheus}}")
	if diff := cmp.Diff(want, only[*prometheusRule](t, objects).Spec); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	// The job is the Service's name.
	service, monitor, pod := only[*corev1.Service](t, objects), only[*serviceMonitor](t, objects), only[*appsv1.Deployment](t, objects).Spec.Template
	if service.Name != "prod-apportion-provisioner" || !maps.Equal(service.Spec.Selector, pod.Labels) || service.Spec.Ports[0].TargetPort.StrVal != pod.Spec.Containers[0].Ports[0].Name {
		t.Errorf("the Service %s with %+v does not lead to the pods", service.Name, service.Spec)
	}
	if !labels.SelectorFromSet(monitor.Spec.Selector.MatchLabels).Matches(labels.Set(service.Labels)) || monitor.Labels["release"] != "prometheus" || monitor.Namespace != "gpus" {
		t.Errorf("the ServiceMonitor is %+v", monitor)
	}
}

func TestTheProvisionerOutlastsADrain(t *testing.T) {
	release := Release{Name: "apportion", Namespace: "gpus"}
	objects := provisionerObjects(t, release, "")
	deployment, budget := only[*appsv1.Deployment](t, objects), only[*policyv1.PodDisruptionBudget](t, objects)
	if pod := deployment.Spec.Template; *deployment.Spec.Replicas != 2 || pod.Spec.PriorityClassName != "system-cluster-critical" || !maps.Equal(budget.Spec.Selector.MatchLabels, pod.Labels) {
		t.Errorf("%d replicas of the class %q, and a budget for %v", *deployment.Spec.Replicas, pod.Spec.PriorityClassName, budget.Spec.Selector)
	}
	quota := only[*corev1.ResourceQuota](t, decode(t, mustRender(t, release, "provisioner: {enabled: true}")))
	if diff := cmp.Diff([]string{"system-node-critical", "system-cluster-critical"}, quota.Spec.ScopeSelector.MatchExpressions[0].Values); diff != "" {
		t.Errorf("classes that GKE admits (-want +got):\n%s", diff)
	}
	single := provisionerObjects(t, release, "replicas: 1")
	if budgets := every[*policyv1.PodDisruptionBudget](single); len(budgets) > 0 {
		t.Error("one replica has a budget")
	}
}

func TestThePodThatOnlyMarksNodesIsSmallAndHasNoPriority(t *testing.T) {
	release := Release{Name: "apportion", Namespace: "gpus", APIVersions: []string{"resource.k8s.io/v1", "karpenter.sh/v1"}}
	for _, test := range []struct{ values, class, memory string }{
		{"", "", "128Mi"},
		{"enabled: true", "system-cluster-critical", "512Mi"},
		{"priorityClassName: platform, resources: {requests: {memory: 1Gi}}", "platform", "1Gi"},
	} {
		objects := decode(t, mustRender(t, release, "provisioner: {"+test.values+"}"))
		pod := only[*appsv1.Deployment](t, component(t, slices.Clone(objects), "provisioner")).Spec.Template.Spec
		if memory := pod.Containers[0].Resources.Requests.Memory().String(); pod.PriorityClassName != test.class || memory != test.memory {
			t.Errorf("%+v: the pod has the class %q, and requests %s", test, pod.PriorityClassName, memory)
		}

		admitted := only[*corev1.ResourceQuota](t, objects).Spec.ScopeSelector.MatchExpressions[0].Values
		if slices.Contains(admitted, "system-cluster-critical") != (test.class == "system-cluster-critical") {
			t.Errorf("%+v: the quota is for %q", test, admitted)
		}
	}
}

func TestTheTolerationPolicyNeedsItsAPI(t *testing.T) {
	const api = "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy"
	for _, test := range []struct {
		api, values string
		want        int
	}{{api, "", 1}, {api, "tolerationPolicy: false", 0}, {"admissionregistration.k8s.io/v1", "", 0}} {
		objects := provisionerObjects(t, Release{Name: "apportion", Namespace: "gpus", APIVersions: []string{"resource.k8s.io/v1", test.api}}, test.values)
		if got := len(every[*admissionv1.MutatingAdmissionPolicy](objects)); got != test.want {
			t.Errorf("%+v: %d policies", test, got)
		}
	}
}
