package gpurequest

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// The expected values are from Kubernetes' page on resource quotas. suite/requests asks the API server too.
func TestInScope(t *testing.T) {
	priority := func(operator string) string {
		return "scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: " + operator + "}]}"
	}
	const (
		deadline = "spec: {activeDeadlineSeconds: 9}"
		low      = "spec: {priorityClassName: low}"
		high     = "spec: {priorityClassName: high}"
		plain    = "{}"
	)

	for _, test := range []struct{ quota, inside, outside string }{
		{"scopes: [Terminating]", deadline, plain},
		{"scopes: [NotTerminating]", plain, deadline},
		{"scopes: [BestEffort]", "status: {qosClass: BestEffort}", "status: {qosClass: Burstable}"},
		{"scopes: [NotBestEffort]", "status: {qosClass: Guaranteed}", "status: {qosClass: BestEffort}"},
		{"scopes: [PriorityClass]", low, plain},
		{priority("DoesNotExist"), plain, low},
		{priority("In, values: [low]"), low, high},
		{priority(`In, values: [low, ""]`), low, plain},
		{priority("NotIn, values: [low]"), high, low},
		{priority("NotIn, values: [low]"), plain, low},
		{"{scopes: [Terminating], " + priority("Exists") + "}", "spec: {activeDeadlineSeconds: 9, priorityClassName: low}", low},
		{
			"scopes: [CrossNamespacePodAffinity]",
			"spec: {affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{namespaces: [a]}]}}}",
			"spec: {affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone}]}}}",
		},
		{
			"scopes: [CrossNamespacePodAffinity]",
			"spec: {affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{podAffinityTerm: {namespaceSelector: {}}}]}}}", plain,
		},
		{"scopes: [VolumeAttributesClass]", "", plain},
	} {
		quota := parse[corev1.ResourceQuotaSpec](t, test.quota)
		if test.inside != "" && !InScope(quota, parse[*corev1.Pod](t, test.inside)) {
			t.Errorf("%s leaves out %s", test.quota, test.inside)
		}
		if InScope(quota, parse[*corev1.Pod](t, test.outside)) {
			t.Errorf("%s takes in %s", test.quota, test.outside)
		}
	}
}
