package doctor

import (
	"errors"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"apportion.dev/apportion/pkg/protocol/drivername"
)

func TestATenantsDaemonSetIsNotTheKubeletPlugin(t *testing.T) {
	s := newAPIServer(t)
	copied := pluginPod("tenant", "a")
	copied.CreationTimestamp = ago(time.Minute)
	copied.Spec.Containers[0].SecurityContext = nil
	copied.Spec.Containers[0].Args = []string{"--driver-name=gpu.example.com"}
	s.add("pods", copied)
	s.forbidden = "gpu.example.com"
	if result := s.check(""); !result.Report().Ready || len(result.Warnings) > 0 {
		t.Errorf("a healthy cluster has the warnings %q and the report:\n%s", result.Warnings, result.Text())
	}

	s.objects["pods"][0].(*corev1.Pod).Status = corev1.PodStatus{Phase: corev1.PodPending}
	for _, node := range []string{"", "a"} {
		if result := s.check(node); result.Report().Ready || !strings.Contains(result.Text(), "PluginNotRunning") {
			t.Errorf("with a dead plugin, the report for %q is:\n%s", node, result.Text())
		}
	}
}

func TestAPrivilegedPodWithoutADaemonSetIsNotTheKubeletPlugin(t *testing.T) {
	pod := pluginPod("system", "a")
	if !isPlugin(pod) {
		t.Error("the DaemonSet's pod is not recognized")
	}

	pod.OwnerReferences = nil
	if isPlugin(pod) {
		t.Error("a copy without an owner counts as the plugin")
	}
}

func TestOnlyTheWebhookBesideThePluginCounts(t *testing.T) {
	release := map[string]string{"app.kubernetes.io/name": "apportion", "app.kubernetes.io/instance": "prod"}
	for namespace, down := range map[string]bool{"system": false, "tenant": true} {
		s := newAPIServer(t)
		s.add("deviceclasses", &resourceapi.DeviceClass{
			Name: drivername.Default, Labels: release, Annotations: map[string]string{drivername.SettingsAnnotation: "{}"},
			Spec: resourceapi.DeviceClassSpec{Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: `device.driver == "gpu.apportion.dev"`}}}},
		})
		webhook := pluginPod(namespace, "a")
		webhook.Labels = labels.Merge(release, labels.Set{"app.kubernetes.io/component": "webhook"})
		s.add("pods", webhook)

		if result := s.check(""); strings.Contains(result.Text(), "The webhook has no ready pod") != down {
			t.Errorf("with a webhook in namespace %s, the warnings are %q and the report is:\n%s", namespace, result.Warnings, result.Text())
		}
	}
}

func TestOnlyRefusalsBesideThePluginCount(t *testing.T) {
	for namespace, counts := range map[string]bool{"system": true, "tenant": false} {
		s := newAPIServer(t)
		pod := pluginPod(namespace, "")
		s.add("daemonsets", &appsv1.DaemonSet{
			Namespace: namespace, UID: "set", Labels: pod.Labels,
			Spec:   appsv1.DaemonSetSpec{Selector: &metav1.LabelSelector{MatchLabels: pod.Labels}, Template: corev1.PodTemplateSpec{Spec: pod.Spec}},
			Status: appsv1.DaemonSetStatus{DesiredNumberScheduled: 3},
		})
		s.add("events", &corev1.Event{InvolvedObject: corev1.ObjectReference{UID: "set"}, Reason: "FailedCreate", LastTimestamp: ago(time.Minute)})

		for _, node := range []string{"", "new"} {
			options := s.options()
			options.Node = node
			result, err := Run(t.Context(), options)
			if (err != nil && !errors.Is(err, errNoGPUNode)) || (len(result.Problems) > 0) != counts {
				t.Errorf("with a refusal in namespace %s, the problems of %q are %q (%v)", namespace, node, result.Problems, err)
			}
		}
	}
}
