package doctor

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestWhatOthersGetWrongAboutAMovedNode(t *testing.T) {
	validator := func(ready corev1.ConditionStatus, initContainer string) []corev1.Pod {
		pod := podWith(corev1.ContainerStatus{Name: "nvidia-operator-validator"})
		pod.Spec.InitContainers = []corev1.Container{{Name: initContainer}}
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}}
		return []corev1.Pod{pod}
	}
	aks := map[string]string{"kubernetes.azure.com/accelerator": "nvidia"}
	for _, test := range []struct {
		name, phase string
		labels      map[string]string
		validators  []corev1.Pod
		says        string
	}{
		{name: "the validator waits for the device plugin", phase: "Migrated", validators: validator("False", "plugin-validation"), says: "validator ns/p is not ready, which fails a driver upgrade of the node; the validator waits for the device plugin, so set devicePlugin.enabled=false"},
		{name: "it fails for another reason", phase: "Draining", validators: validator("False", "driver-validation"), says: "see kubectl describe pod -n ns p"},
		{name: "it is ready", phase: "Migrated", validators: validator("True", "plugin-validation")},
		{name: "the autoscaler's label", phase: "Migrated", labels: aks, says: "the label kubernetes.azure.com/accelerator and no allocatable GPU"},
		{name: "OpenShift's label", phase: "Migrated", labels: map[string]string{"cluster-api/accelerator": "nvidia-t4"}, says: "stops the scaling of all node groups if its own group is not autoscaled"},
		{name: "Karpenter waits", phase: "Migrated", labels: map[string]string{"karpenter.sh/registered": "true"}, says: "Karpenter: this node is not initialized"},
		{name: "Karpenter is done", phase: "Migrated", labels: map[string]string{"karpenter.sh/registered": "true", "karpenter.sh/initialized": "true"}},
		{name: "the provisioner's node starts", phase: "Migrated", labels: map[string]string{"karpenter.sh/registered": "true", "apportion.dev/nodeclaim": "true"}},
		{name: "the node has not moved", phase: "Fenced", labels: aks, validators: validator("False", "plugin-validation")},
	} {
		t.Run(test.name, func(t *testing.T) {
			gpuNodes := reported()
			gpuNodes[0].Status.Migration = test.phase
			warnings := migratedNodeWarnings(gpuNodes, []corev1.Node{{Name: "n", Labels: test.labels}}, test.validators, "kubectl")
			if text, ready := written(gpuNodes, warnings); !ready || !strings.Contains(text, test.says) || (len(warnings) == 0) != (test.says == "") {
				t.Errorf("ready is %t, want true and %q in\n%s", ready, test.says, text)
			}
		})
	}
}

func TestTheAdviceFitsWhatClosesTheFence(t *testing.T) {
	for by, says := range map[string]string{
		fleet.FencedByDevicePlugin: "remove the device plugin from the node",
		fleet.FencedByDRADriver:    "docs/guides/from-nvidia-dra.md",
		fleet.FencedByMissingLabel: "check that the operator runs",
	} {
		gpuNodes := reported()
		gpuNodes[0].Status.Migration, gpuNodes[0].Status.FencedBy = "Fenced", by
		if text, ready := written(gpuNodes, nil); !ready || !strings.Contains(text, says) || strings.Count(text, "Fenced:") != 1 {
			t.Errorf("%s: ready is %t, want true and only %q in\n%s", by, ready, says, text)
		}
		gpuNodes[0].Status.FencedWithClaims = true
		if text, ready := written(gpuNodes, nil); ready || !strings.Contains(text, "GPUs that claims already use") {
			t.Errorf("%s with claims: ready is %t in\n%s", by, ready, text)
		}
	}
}
