package chart

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

func operatorPod(t *testing.T, values string) corev1.PodTemplateSpec {
	t.Helper()
	return only[*appsv1.Deployment](t, component(t, decode(t, mustRender(t, release, values)), "operator")).Spec.Template
}

// A plugin that is replaced ends its node's work under MPS.
func TestPreemptionAloneLeavesTheDaemonSetsAsTheyAre(t *testing.T) {
	with, without := decode(t, mustRender(t, release, "preemption: {enabled: true}")), decode(t, mustRender(t, release, ""))
	if diff := cmp.Diff(every[*appsv1.DaemonSet](without), every[*appsv1.DaemonSet](with)); diff != "" || len(every[*fleet.GPUFleet](with)) > 0 {
		t.Errorf("there is a GPUFleet, or the DaemonSets differ (-without +with):\n%s", diff)
	}
}

func TestTheOperatorMayWriteOnlyWhatPreemptionNeeds(t *testing.T) {
	for values, want := range map[string]string{
		"preemption: {enabled: true}":               "create events, create leases, create pods/eviction, patch events, patch nodes, patch pods, update leases",
		"preemption: {enabled: true, dryRun: true}": "create events, create leases, patch events, patch nodes, update leases",
		"preemption: {dryRun: true}":                "",
	} {
		var rules []rbacv1.PolicyRule
		for _, part := range []string{"operator", "preemption"} {
			objects := component(t, decode(t, mustRender(t, release, values)), part)
			for _, role := range every[*rbacv1.ClusterRole](objects) {
				rules = append(rules, role.Rules...)
			}
			for _, role := range every[*rbacv1.Role](objects) {
				rules = append(rules, role.Rules...)
			}
		}
		var writes []string
		for _, rule := range rules {
			for _, verb := range rule.Verbs {
				if verb != "get" && verb != "list" && verb != "watch" {
					writes = append(writes, verb+" "+strings.Join(rule.Resources, ","))
				}
			}
		}
		slices.Sort(writes)
		if got := strings.Join(slices.Compact(writes), ", "); got != want {
			t.Errorf("%s: it may %q, want %q", values, got, want)
		}
	}
}

func TestTheOperatorIsToldOfPreemption(t *testing.T) {
	const on = "--preemption=true --preemption-dry-run=false --preemption-evictions-per-minute=60"
	const alone = "--manage-fleet=false --lease-namespace=apportion-system "
	for _, test := range []struct{ values, args, label string }{
		{"operator: {enabled: true}", "", ""},
		{"operator: {enabled: true}\npreemption: {enabled: true}", on, reservation.Evicts},
		{"preemption: {enabled: true}\nfence: {enabled: false}", alone + on, reservation.Evicts},
		{"preemption: {enabled: true, dryRun: true, evictionsPerMinute: 5}", alone + "--preemption=true --preemption-dry-run=true --preemption-evictions-per-minute=5", "dry-run"},
		{"preemption: {enabled: true}\nprovisioner: {enabled: true}", alone + on + " --preemption-delay=15s --preemption-nodeclaims=true", reservation.Evicts},
	} {
		pod := operatorPod(t, test.values)
		args := pod.Spec.Containers[0].Args
		if got, label := strings.Join(args[1:len(args)-2], " "), pod.Labels[reservation.OperatorLabel]; got != test.args || label != test.label {
			t.Errorf("%q: the arguments are %q and the label %q, want %q and %q", test.values, got, label, test.args, test.label)
		}
		for _, policy := range every[*admissionv1.ValidatingAdmissionPolicy](component(t, decode(t, mustRender(t, release, test.values)), "preemption")) {
			compilePolicy(t, policy)
		}
	}
}

func TestWhatReleasesANodeCanRunOnIt(t *testing.T) {
	taint := reservation.Record{Value: "1"}.Taint()
	pods := []corev1.PodTemplateSpec{operatorPod(t, "preemption: {enabled: true}"), operatorPod(t, "operator: {enabled: true}")}
	for _, job := range every[*batchv1.Job](hookObjects(t, "")) {
		pods = append(pods, job.Spec.Template)
	}
	for _, pod := range pods {
		if !tolerates(pod.Spec, taint) {
			t.Errorf("%v does not tolerate %s", pod.Spec.Containers[0].Args, taint.ToString())
		}
	}
}

func TestPreemptionAddsToTheOperatorsResourcesAndQuota(t *testing.T) {
	const values = "preemption: {enabled: true}\noperator: {priorityClassName: system-cluster-critical, resources: {limits: {memory: 1Gi}}}"
	if got := operatorPod(t, values).Spec.Containers[0].Resources; got.Requests.Memory().String() != "256Mi" || got.Limits.Memory().String() != "1Gi" {
		t.Errorf("the resources are %v", got)
	}
	classes := only[*corev1.ResourceQuota](t, decode(t, mustRender(t, release, values))).Spec.ScopeSelector.MatchExpressions[0].Values
	if !slices.Contains(classes, "system-cluster-critical") {
		t.Errorf("the quota admits only %v", classes)
	}
}
