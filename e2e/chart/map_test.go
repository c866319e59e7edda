package chart

import (
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestTheMapKnowsItsMemoryLimit(t *testing.T) {
	for resources, want := range map[string]string{
		"{}":                               "2Gi",
		"{limits: {memory: 512Mi}}":        "512Mi",
		"{requests: {memory: 1Gi}}":        "2Gi",
		"{requests: {memory: 4Gi}}":        "4Gi",
		"{requests: {memory: 2500M}}":      "2500M",
		"{requests: {memory: 3000000000}}": "3e9",
		"{limits: null}":                   "0",
		"null":                             "0",
	} {
		objects := decode(t, mustRender(t, release, "map: {enabled: true, priorityClassName: high, resources: "+resources+"}"))
		pod := only[*appsv1.Deployment](t, component(t, objects, "map")).Spec.Template.Spec
		c := pod.Containers[0]
		if got := c.Resources.Limits.Memory(); !got.Equal(resource.MustParse(want)) {
			t.Errorf("%s: the limit is %s, want %s", resources, got, want)
		}
		follows := slices.ContainsFunc(c.Env, func(v corev1.EnvVar) bool {
			return v.Name == "GOMEMLIMIT" && v.ValueFrom != nil && v.ValueFrom.ResourceFieldRef != nil && v.ValueFrom.ResourceFieldRef.Resource == "limits.memory"
		})
		if !follows || pod.PriorityClassName != "high" {
			t.Errorf("%s: priority class %q, environment %v", resources, pod.PriorityClassName, c.Env)
		}
	}
}
