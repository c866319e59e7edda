package chart

import (
	"fmt"
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

func TestEveryContainerIsProbed(t *testing.T) {
	var containers []corev1.Container
	for _, set := range every[*appsv1.DaemonSet](decode(t, mustRender(t, release, ""))) {
		containers = append(containers, set.Spec.Template.Spec.Containers...)
	}
	for _, deployment := range every[*appsv1.Deployment](decode(t, mustRender(t, release, allDeployments))) {
		containers = append(containers, deployment.Spec.Template.Spec.Containers...)
	}
	if len(containers) != 7 {
		t.Errorf("%d containers, want the plugin, mps, exporter, webhook, operator, provisioner and map", len(containers))
	}
	for _, c := range containers {
		for kind, probe := range map[string]*corev1.Probe{"liveness": c.LivenessProbe, "readiness": c.ReadinessProbe} {
			switch {
			case probe == nil:
				t.Errorf("%s has no %s probe", c.Name, kind)
			case probe.GRPC != nil && *probe.GRPC.Service != kind:
				t.Errorf("the %s probe of %s asks the service %s", kind, c.Name, *probe.GRPC.Service)
			case probe.HTTPGet != nil && probe.HTTPGet.Port.Type == intstr.String:
				if !slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.Name == probe.HTTPGet.Port.StrVal }) {
					t.Errorf("the %s probe of %s names the port %s, which it lacks", kind, c.Name, probe.HTTPGet.Port.StrVal)
				}
			}
		}
	}
}

func TestOnlyASurgingPluginWithAProbeRunsItsOwnTrial(t *testing.T) {
	for values, want := range map[string]string{
		"":                                 "field 0, trial 60s",
		"minReadySeconds: 5":               "field 0, trial 5s",
		"seamlessUpdates: false":           "field 60",
		"healthcheckPort: -1":              "field 60",
		"updateStrategy: {type: OnDelete}": "field 60",
	} {
		set := ofPlugin[*appsv1.DaemonSet](t, values)
		got := fmt.Sprint("field ", set.Spec.MinReadySeconds)
		for _, variable := range set.Spec.Template.Spec.Containers[0].Env {
			if variable.Name == "UPDATE_TRIAL" {
				got += ", trial " + variable.Value
			}
		}

		if got != want {
			t.Errorf("%s: got %s, want %s", values, got, want)
		}
	}
}
